// The box that explains a request and shows its counters.

import {explain, messageOf, peek} from "./api.js";
import {byId, element, inputById, meter, table} from "./dom.js";
import {counted, duration, whole} from "./format.js";

/** @import {Counter, Decision, ExplainedLimit, Explanation} from "./api.js" */

/** NAME=VALUE, where a value with spaces has quotes; or else a word that is none. */
const PAIR = /([^\s=]+)\s*=(?:\s*"([^"]*)"|\s*'([^']*)'|(\S*))|(\S+)/g;

/**
 * Attributes as `headroom check` takes them, or as a JSON object.
 * @param {string} text
 * @returns {Record<string, unknown>}
 */
export function parseAttributes(text) {
    if (text.trimStart().startsWith("{")) {
        const object = JSON.parse(text);
        return typeof object.attributes === "object" ? object.attributes : object;
    }
    const attributes = new Map();
    for (const [, name, doubleQuoted, singleQuoted, bare, stray] of text.matchAll(PAIR)) {
        if (stray !== undefined) {
            throw new Error(`expected NAME=VALUE, not ${stray}. Put quotes around a value with spaces`);
        }
        if (attributes.has(name)) {
            throw new Error(`${name} is given twice`);
        }
        attributes.set(name, doubleQuoted ?? singleQuoted ?? bare);
    }
    return Object.fromEntries(attributes);
}

/** @param {Decision} decision */
export function verdict(decision) {
    const guess = " A counter's owner or another region did not answer, so this is a guess.";
    const degraded = decision.degraded ? guess : "";
    const by = decision.reason === "rule" ? ` by the rule ${decision.decided_by}` : ` by ${decision.decided_by}`;
    if (decision.allowed) {
        const delay = decision.delay_ms > 0 ? ` after a delay of ${duration(decision.delay_ms)}` : "";
        const rest = `${decision.decided_by === null ? "" : by}${delay}.${degraded}`;
        return element("p", "", element("b", "good", "Would be admitted"), rest);
    }
    const penalty = decision.reason !== undefined && decision.reason !== "rule" ? ` (penalty: ${decision.reason})` : "";
    const waitMs = decision.retry_after_ms;
    const wait = waitMs < 0 ? "Waiting does not help." : `Retry in ${duration(waitMs)}.`;
    return element("p", "", element("b", "bad", "Would be denied"), `${by}${penalty}. ${wait}`, degraded);
}

/**
 * @param {Counter} counter
 * @param {ExplainedLimit | undefined} explained
 */
function counterRow(counter, explained) {
    const denial = counter.mode === "shadow" ? element("span", "warn", "would deny") : element("span", "bad", "denies");
    const notes = [
        counter.mode === "shadow" && "in shadow",
        explained?.cost !== undefined && `costs ${whole(explained.cost)}`,
        explained?.override !== undefined && `override ${explained.override}`,
        explained?.amount !== undefined && `amount ${whole(explained.amount)}`,
    ];
    return [
        counter.name,
        counter.allowed ? element("span", "good", "admits") : denial,
        meter(counter.remaining / Math.max(counter.limit, 1), "admitted",
            `${whole(counter.remaining)} of ${whole(counter.limit)}`),
        counter.reset_after_ms > 0 ? duration(counter.reset_after_ms) : "–",
        notes.filter(Boolean).join(", "),
    ];
}

/**
 * @param {Decision} decision
 * @param {Explanation | undefined} explanation
 */
function counters(decision, explanation) {
    const rows = (decision.limits ?? []).map((counter) =>
        counterRow(counter, explanation?.limits.find((limit) => limit.name === counter.name)));
    return rows.length === 0
        ? element("p", "soft", "No limit applies.")
        : element("div", "scroll", table([["Limit"], ["Verdict"], ["Remaining"], ["Resets in"], ["Notes"]], rows));
}

/**
 * @param {ExplainedLimit} limit one that does not apply
 * @param {Explanation} explanation
 */
function whyNot(limit, explanation) {
    const reasons = new Set([...limit.key, ...limit.when]
        .filter((requirement) => !(requirement.holds ?? requirement.present))
        .map(({attribute, present}) => `${attribute} ${present ? "does not match" : "is missing"}`));
    return reasons.size > 0 ? [...reasons].join(", ") : `the rule ${explanation.rule?.name} decides first`;
}

/** @param {Explanation} explanation */
function details(explanation) {
    const parts = [];
    const attributes = Object.entries(explanation.attributes ?? {});
    if (attributes.length > 0) {
        parts.push(element("p", "soft", "After normalising and deriving: ",
            element("code", "", attributes.map(([name, value]) => `${name}=${value}`).join(" "))));
    }
    const others = explanation.limits.filter((limit) => !limit.touched);
    if (others.length > 0) {
        const rows = others.map((limit) => [limit.name, whyNot(limit, explanation)]);
        parts.push(element("details", "", element("summary", "", `Not applied: ${counted(others.length, "limit")}`),
            element("div", "scroll", table([["Limit"], ["Why not", "wrap"]], rows))));
    }
    return parts;
}

/** @param {unknown} error */
function failure(error) {
    return element("p", "bad", `Cannot explain this: ${messageOf(error)}.`);
}

/** Either call may fail alone, as when a counter's owner is down: what the other says is still of use. */
async function answer() {
    const attributes = parseAttributes(inputById("attributes").value);
    const question = {attributes, cost: inputById("cost").valueAsNumber};
    const [decided, explained] = await Promise.allSettled([peek(question), explain(question)]);
    const explanation = explained.status === "fulfilled" ? explained.value : undefined;
    if (decided.status === "rejected") {
        return [failure(decided.reason), ...explanation ? details(explanation) : []];
    }
    const rest = explained.status === "fulfilled" ? details(explained.value) : [failure(explained.reason)];
    return [verdict(decided.value), counters(decided.value, explanation), ...rest];
}

export function startExplainBox() {
    let asked = 0;
    byId("explain").addEventListener("submit", async (event) => {
        event.preventDefault();
        const number = ++asked;
        byId("explanation").replaceChildren();
        const parts = await answer().catch((error) => [failure(error)]);
        if (number === asked) {
            byId("explanation").replaceChildren(...parts);
        }
    });
}
