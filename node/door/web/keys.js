// Keys by name: their labels, and the lists of those that were lately denied or are near a quota.

import {button, element, fill, meter, prose, table} from "./dom.js";
import {duration, whole} from "./format.js";
import {regionMembers} from "./timeline.js";

/** @import {Activity, Name, Sighting, Values} from "./api.js" */

/**
 * Whom a page is about. `identity` names the attributes that tell who it is; the others may select a tier.
 * @typedef {{attributes: Record<string, string>, identity: string[]}} Customer
 */

const ROWS_MAX = 12;

/** @type {(customer: Customer) => void} */
let openCustomer = () => {};

/** @param {(customer: Customer) => void} listener */
export function onKeyClick(listener) {
    openCustomer = listener;
}

/**
 * @param {Values} values
 * @returns {[string, string][]}
 */
function shown(values) {
    return Object.entries(values).flatMap(([name, value]) => value === null ? [] : [[name, value]]);
}

/**
 * A button if any value is known, and else the start of the counter's hash.
 * @param {string} counter
 * @param {Name | undefined} name
 */
export function keyLabel(counter, name) {
    const known = shown(name?.key ?? {});
    if (name === undefined || known.length === 0) {
        return element("code", "soft", counter.slice(0, 8));
    }
    const text = Object.entries(name.key).map(([one, value]) => `${one}=${value ?? `#${counter.slice(0, 8)}`}`);
    const attributes = Object.fromEntries([...known, ...shown(name.attributes)]);
    const label = button("key", text.join(" "), () => openCustomer({attributes, identity: known.map(([one]) => one)}));
    label.title = text.join(" ");
    return label;
}

/**
 * Says how to show the attributes that the nodes withhold.
 * @param {string[]} names
 */
export function hiddenHint(names) {
    const list = [...new Set(names)].sort().map((name) => `\`${name}\``).join(", ");
    return list === "" ? [] : [prose("hint", `Shown as a hash: ${list}. If an attribute holds nothing private, add ` +
        "it to `safe_attributes` in each node file and restart. Very long values stay hashed.")];
}

/** @param {Values} key */
export function hiddenNames(key) {
    return Object.keys(key).filter((name) => key[name] === null);
}

/**
 * One list of all nodes of the region. A key that several have seen has its latest state, and the sum of its denials.
 * @param {Activity} activity
 * @param {"denied" | "near_quota"} list
 */
export function sightings(activity, list) {
    /** @type {Map<string, Sighting>} */
    const merged = new Map();
    for (const one of regionMembers(activity).flatMap((member) => member.status?.[list] ?? [])) {
        const other = merged.get(one.counter);
        const latest = other !== undefined && other.age_ms < one.age_ms ? other : one;
        merged.set(one.counter, {...latest, denied: (one.denied ?? 0) + (other?.denied ?? 0)});
    }
    return [...merged.values()];
}

/**
 * @param {string | undefined} reason
 * @param {string} by the limit or rule
 */
export function describeDenial(reason, by) {
    const words = new Map([["rule", "the rule"], ["block", "blocked by a penalty of"],
        ["challenge", "challenged by a penalty of"]]);
    return `${words.get(reason ?? "") ?? "over the limit"} ${by}`;
}

/** @param {number} ms */
export function ago(ms) {
    return ms < 3000 ? "now" : `${duration(ms)} ago`;
}

/**
 * @param {string} id
 * @param {Sighting[]} all
 * @param {[heading: string, className?: string][]} columns
 * @param {(one: Sighting) => (Node | string)[]} cells
 * @param {string} what
 */
function renderList(id, all, columns, cells, what) {
    const listed = all.slice(0, ROWS_MAX);
    const rows = listed.map((one) => [keyLabel(one.counter, one), ...cells(one), ago(one.age_ms)]);
    fill(id, rows.length === 0 ? prose("soft", "None was seen.") : table([["Key"], ...columns, ["Last seen"]], rows),
        prose("hint", `Up to ${ROWS_MAX} keys ${what} in the last 10 minutes. They come from a bounded sample in the ` +
            "nodes' memory, so under load some are missing and the numbers are estimates."),
        ...hiddenHint(listed.flatMap((one) => hiddenNames(one.key))));
}

/** @param {Activity} activity */
export function renderKeyLists(activity) {
    const step = (/** @type {Sighting} */ one) => Math.floor(one.age_ms / 10000);
    const fullness = (/** @type {Sighting} */ one) => (one.used ?? 0) / (one.amount ?? 1);
    renderList("denied",
        sightings(activity, "denied").sort((a, b) => step(a) - step(b) || (b.denied ?? 0) - (a.denied ?? 0)),
        [["Reason", "wrap"], ["Denied", "n"]],
        (one) => [describeDenial(one.reason, one.limit), whole(one.denied ?? 0)], "that were denied");
    renderList("near", sightings(activity, "near_quota").sort((a, b) => fullness(b) - fullness(a)),
        [["Quota"], ["Used"]],
        (one) => [one.limit,
            meter(fullness(one), "would-deny", `${whole(one.used ?? 0)} of ${whole(one.amount ?? 0)}`)],
        "that were seen at 80% of a quota, or at its `warn_at` or `warn_left`,");
}
