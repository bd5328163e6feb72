// The page for one customer, and the search field that leads to it.

import {addToList, confirmAction, deleteOverride, removeFromList, resetLimit, setOverride} from "./actions.js";
import {explain, fetchAccess, messageOf, peek, searchLog, usage} from "./api.js";
import {button, byId, element, inputById, meter, prose, table} from "./dom.js";
import {parseAttributes, verdict} from "./explain.js";
import {counted, duration, pairs, whole} from "./format.js";
import {ago, describeDenial, onKeyClick, sightings} from "./keys.js";
import {regionMembers} from "./timeline.js";

/** @import {Action} from "./actions.js" */
/** @import {Access, Activity, Decision, ExplainedLimit, Explanation, LoggedDenial, Usage} from "./api.js" */
/** @import {Customer} from "./keys.js" */

/**
 * One limit that counts the customer. `key` has the attributes that select its counter.
 * @typedef {{explained: ExplainedLimit, key: Record<string, string>, usage: Usage | Error}} Account
 */

/**
 * @typedef {{customer: Customer, activity: Activity, access: Access, explanation: Explanation, accounts: Account[],
 *            more: number, decision: Decision | Error}} View
 */

const LIMITS_MAX = 32;
const DENIALS_MAX = 20;

/** @type {Record<string, string>} */
const ACCURACIES = {
    brief: "brief: off by at most what was sent during incidents, plus units preallocated or lent",
    pending: "pending: a node or region is away or late",
    loss: "loss: may be off by any amount",
};

/** Each call of a search reads a few megabytes of one node's log. */
const SEARCH_CALLS_MAX = 8;

/** @type {() => Activity | undefined} */
let latestActivity = () => undefined;

/** @type {Customer | undefined} */
let current;

/** Counts the loads, so that a late answer does not show under another customer's name. */
let loads = 0;

/** @param {unknown} error */
function asError(error) {
    return new Error(messageOf(error));
}

/**
 * @param {string} id
 * @param {(Node | string)[]} children
 */
function put(id, ...children) {
    byId(id).replaceChildren(...children);
}

/**
 * @param {Record<string, string>} values
 * @param {string[]} names
 */
function pick(values, names) {
    return Object.fromEntries(Object.entries(values).filter(([name]) => names.includes(name)));
}

/**
 * A button for an admin; nothing for others.
 * @param {View} view
 * @param {string} text
 * @param {() => Action} action
 */
function offer(view, text, action) {
    const onDone = (/** @type {string} */ outcome) => {
        put("outcome", element("p", "notice done", outcome));
        byId("outcome").scrollIntoView({block: "nearest"});
        void load();
    };
    return view.access === "admin" ? [button("plain", text, () => confirmAction(action(), onDone))] : [];
}

/**
 * @param {View} view
 * @param {Account} account
 */
function usageRow(view, {explained: {name, run_time_override: override}, key, usage}) {
    const {attributes} = view.customer;
    const limit = view.activity.limits.find((one) => one.name === name);
    const isStrict = limit?.cap === "strict";
    const where = limit?.cap === "loose" ? "all regions" : `the region ${view.activity.region}`;
    // The activity lists only some of very many limits.
    const isBilled = limit?.keep_previous ?? "previous" in usage;
    const actions = element("span", "actions",
        ...isStrict ? [] : offer(view, "Override…", () => setOverride(name, attributes, key, override)),
        ...isStrict && view.activity.regions.length > 1
            ? [] : offer(view, "Reset…", () => resetLimit(name, attributes, key, {where, isBilled})));
    if (usage instanceof Error) {
        return [name, element("span", "bad", usage.message), "", actions];
    }
    if (usage.used === null) {
        return [name, `unknown of ${whole(usage.limit)}: no region has a strict cap's total`, "", actions];
    }
    const part = usage.limit > 0 ? usage.used / usage.limit : 1;
    const accuracy = usage.estimate ? usage.accuracy ?? "loss" : "exact"; // an older node names no class
    const figures = `${whole(usage.used)} of ${whole(usage.limit)}`;
    const text = accuracy === "exact" ? figures : `about ${figures} (${ACCURACIES[accuracy] ?? ACCURACIES.loss})`;
    return [name, meter(part, part >= 1 ? "denied" : part >= 0.8 ? "would-deny" : "admitted", text),
        usage.reset_after_ms && usage.reset_after_ms > 0 ? duration(usage.reset_after_ms) : "–", actions];
}

/** @param {View} view */
function renderUsage(view) {
    const rows = view.accounts.map((account) => usageRow(view, account));
    const more = view.more > 0 ? ` Left out: ${counted(view.more, "limit")}; \`headroom usage\` reads any.` : "";
    put("usage", rows.length === 0
        ? prose("soft", "No limit has a key of these attributes.")
        : table([["Limit"], ["Used", "wrap"], ["Resets in"], ["", "n"]], rows),
    prose("hint", `As counted in the region ${view.activity.region}. If an attribute such as a plan selects the ` +
        `amount, add it to the search.${more}`));
}

/** @param {View} view */
function renderOverrides(view) {
    const rows = view.accounts.flatMap(({explained: {name, run_time_override: override}, key}) => override ? [[
        name, whole(override.amount), override.ttl_ms === null ? "never" : `in ${duration(override.ttl_ms)}`,
        override.note ?? "",
        element("span", "actions",
            ...offer(view, "Delete…", () => deleteOverride(name, view.customer.attributes, key))),
    ]] : []);
    put("overrides", rows.length === 0
        ? prose("soft", "None is set.")
        : table([["Limit"], ["Amount", "n"], ["Expires"], ["Note", "wrap"], ["", "n"]], rows));
}

/**
 * A peek shows a block or a challenge as its reason, and a reduction as a lower amount than the limit has otherwise.
 * @param {View} view
 * @param {Account} account
 */
function describePenalty({decision, activity}, {explained}) {
    const counter = decision instanceof Error ? undefined : decision.limits?.find(({name}) => name === explained.name);
    if (decision instanceof Error || counter === undefined) {
        const missing = explained.when.filter(({holds}) => !holds).map(({attribute}) => attribute).join(", ");
        return missing === "" ? "not known"
            : `not known: add to the search a value of ${missing} for which the limit applies`;
    }
    if (decision.decided_by === explained.name && decision.reason !== undefined) {
        const word = decision.reason === "block" ? "blocked" : "challenged";
        return element("span", "bad", `${word} for ${duration(counter.retry_after_ms)}`);
    }
    const full = explained.limit ?? activity.limits.find(({name}) => name === explained.name)?.capacity ?? 0;
    if (explained.penalty?.some((step) => step.do === "reduce") && counter.limit < full) {
        return element("span", "warn", `reduced to ${whole(counter.limit)} of ${whole(full)}`);
    }
    return !counter.allowed && decision.reason !== undefined ? "not known while another penalty decides" : "none";
}

/** @param {View} view */
function renderPenalties(view) {
    const penalised = new Set(view.activity.limits.filter((limit) => limit.penalty).map(({name}) => name));
    const rows = view.accounts.filter(({explained}) => explained.penalty || penalised.has(explained.name))
        .map((account) => [account.explained.name, describePenalty(view, account)]);
    put("penalties", rows.length === 0
        ? prose("soft", "None of these limits has a `penalty`.")
        : table([["Limit"], ["Penalty now", "wrap"]], rows));
}

/** @param {View} view */
function renderLists(view) {
    const {lists} = view.activity;
    if (lists.length === 0) {
        put("lists", prose("soft", "The limits file has no `lists`. To block keys, add a list and a rule."));
        return;
    }
    if (view.access !== "admin") {
        put("lists", prose("soft", `The limits file has ${lists.map((name) => `\`${name}\``).join(", ")}.`));
        return;
    }
    const choice = (/** @type {string} */ id, /** @type {[string, string][]} */ options) => {
        const old = /** @type {HTMLSelectElement | null} */ (document.getElementById(id))?.value;
        const select = Object.assign(document.createElement("select"), {id});
        select.append(...options.map(([text, value]) => new Option(text, value, false, value === old)));
        return select;
    };
    const {identity, attributes} = view.customer;
    const entries = [view.explanation.keys ?? {}, view.explanation.attributes ?? attributes]
        .flatMap((values) => Object.entries(pick(values, identity))); // an address, and the network that it counts in
    const value = choice("list-value", [...new Map(entries.map(([name, one]) => [`${name}=${one}`, one]))]);
    const list = choice("list-name", lists.map((name) => [name, name]));
    put("lists", element("div", "fields",
        element("label", "wide", "Value", value), element("label", "wide", "List", list),
        ...offer(view, "Put on list…", () => addToList(list.value, value.value)),
        ...offer(view, "Take off list…", () => removeFromList(list.value, value.value))),
    prose("hint", "The rules of the limits file say what a list does. The verdict above shows the result."));
}

/**
 * @param {string} node
 * @param {Record<string, string>} attributes
 * @returns {Promise<{denials: LoggedDenial[], note?: string}>}
 */
async function searchNode(node, attributes) {
    /** @type {LoggedDenial[]} */
    const denials = [];
    let cursor;
    try {
        for (let calls = 0; calls < SEARCH_CALLS_MAX && cursor !== null && denials.length < DENIALS_MAX; calls++) {
            const found = await searchLog({node, attributes, kind: "denied", since: "24h", cursor});
            const entries = found.lines.map((line) => JSON.parse(line));
            denials.push(...entries.filter(({allowed}) => allowed === false)); // not what only a shadow limit denies
            cursor = found.cursor;
        }
    } catch (error) {
        return {denials, note: `The log of ${node} cannot be read: ${messageOf(error)}.`};
    }
    const isPartial = cursor !== null && denials.length < DENIALS_MAX;
    return {denials, note: isPartial ? `Only the newest part of the log of ${node} was read.` : undefined};
}

/** @param {View} view */
async function loggedDenials({customer, activity}) {
    const attributes = pick(customer.attributes, customer.identity);
    const found = await Promise.all(regionMembers(activity).map(({name}) => searchNode(name, attributes)));
    const rows = found.flatMap(({denials}) => denials).sort((a, b) => b.ts.localeCompare(a.ts)).slice(0, DENIALS_MAX)
        .map(({ts, reason, decided_by: by, node}) =>
            [new Date(ts).toLocaleString("en-GB"), describeDenial(reason, by ?? ""), node]);
    return [
        rows.length === 0 ? prose("soft", "None was logged.") : table([["Time"], ["Reason", "wrap"], ["Node"]], rows),
        prose("hint", `The last ${DENIALS_MAX} of 24 hours in this region's decision logs, which by default keep a ` +
            "sample. `headroom audit` searches further."),
        ...found.flatMap(({note}) => note ? [element("p", "hint", note)] : []),
    ];
}

/** @param {View} view */
function sampledDenials({customer, activity, explanation}) {
    const known = [customer.attributes, explanation.attributes ?? {}, explanation.keys ?? {}];
    const isOurs = (/** @type {[string, string | null]} */ [name, value]) => known.some((one) => one[name] === value);
    const rows = sightings(activity, "denied").filter(({key}) => {
        const common = Object.entries(key).filter(([name]) => customer.identity.includes(name));
        return common.length > 0 && common.every(isOurs);
    }).map((one) => [ago(one.age_ms), describeDenial(one.reason, one.limit), whole(one.denied ?? 0)]);
    return [
        rows.length === 0 ? prose("soft", "None was seen.")
            : table([["Last"], ["Reason", "wrap"], ["Denied", "n"]], rows),
        prose("hint", "From a bounded sample of the last 10 minutes, which knows only the values of " +
            "`safe_attributes`. The role `admin` sees the decision log here, as does `headroom audit`."),
    ];
}

/** @param {Access} access */
function describeAccess(access) {
    if (access === "no_tokens") {
        return [prose("hint", "This page changes nothing on a node without tokens. Set `auth.tokens_file` and " +
            "sign in with the role `admin`, or use `headroom override`, `reset` and `lists`.")];
    }
    return access === "admin"
        ? [] : [prose("hint", "To change something, sign out and use a token with the role `admin`.")];
}

/**
 * @param {Customer} customer
 * @param {Activity} activity
 * @returns {Promise<View>}
 */
async function fetchView(customer, activity) {
    const {attributes, identity} = customer;
    const question = {attributes, cost: 1};
    const [access, explanation, decision] =
        await Promise.all([fetchAccess(), explain(question), peek(question).catch(asError)]);
    const keyed = explanation.limits.filter(({key}) =>
        key.every(({present}) => present) && key.some(({attribute}) => identity.includes(attribute)));
    const shardBy = new Map(activity.limits.map((limit) => [limit.name, limit.shard_by]));
    const accounts = await Promise.all(keyed.slice(0, LIMITS_MAX).map(async (explained) => ({
        explained,
        key: pick(explanation.keys ?? attributes,
            [...explained.key.map(({attribute}) => attribute), shardBy.get(explained.name) ?? ""]),
        usage: await usage(attributes, explained.name).catch(asError),
    })));
    return {customer, activity, access, explanation, decision, accounts, more: keyed.length - accounts.length};
}

async function load() {
    const number = ++loads;
    const activity = latestActivity();
    if (current === undefined || activity === undefined) {
        return;
    }
    const view = await fetchView(current, activity).catch(asError);
    if (number !== loads) {
        return;
    }
    byId("customer-data").hidden = view instanceof Error;
    if (view instanceof Error) {
        put("verdict", element("p", "bad", `Cannot look this up: ${view.message}.`));
        return;
    }
    put("verdict", view.decision instanceof Error ? element("p", "bad", view.decision.message) : verdict(view.decision),
        element("p", "hint", "For a request with ", element("code", "", pairs(view.customer.attributes))),
        ...describeAccess(view.access));
    renderUsage(view);
    renderOverrides(view);
    renderPenalties(view);
    renderLists(view);
    put("denials", prose("soft", "Searching…"));
    const denials = view.access === "admin" ? await loggedDenials(view) : sampledDenials(view);
    if (number === loads) {
        put("denials", ...denials);
    }
}

/** @param {Customer | undefined} customer none: the overview */
function show(customer) {
    current = customer;
    byId("overview").hidden = customer !== undefined;
    byId("customer").hidden = customer === undefined;
    byId("customer-data").hidden = true;
    /** @type {HTMLDialogElement} */ (byId("dialog")).close();
    inputById("search").value = pairs(customer?.attributes ?? {});
    put("customer-name", customer === undefined ? "" : pairs(pick(customer.attributes, customer.identity)));
    put("verdict", prose("soft", "Loading…"));
    put("outcome");
    put("choices");
    void load();
}

/**
 * The browser's history gets an entry, but no attribute: a value may be a credential.
 * @param {Customer} customer
 */
function open(customer) {
    if (current === undefined) {
        history.pushState(null, "");
    }
    show(customer);
    scrollTo(0, 0);
}

/**
 * A value alone may belong to any attribute that is part of a key.
 * @param {string} value
 */
function searchValue(value) {
    const names = [...new Set(latestActivity()?.limits.flatMap((limit) => limit.key))].sort();
    const openAs = (/** @type {string} */ name) => open({attributes: {[name]: value}, identity: [name]});
    if (names.length === 1) {
        openAs(names[0]);
    } else {
        put("choices", element("span", "soft", names.length === 0 ? "Type NAME=VALUE." : "Which attribute is that?"),
            ...names.map((name) => button("plain", name, () => openAs(name))));
    }
}

/** @param {Event} event */
function search(event) {
    event.preventDefault();
    const text = inputById("search").value.trim();
    if (!/^(\{|[\w.-]+\s*=)/.test(text)) {
        searchValue(text);
        return;
    }
    try {
        const attributes = Object.fromEntries(
            Object.entries(parseAttributes(text)).map(([name, one]) => [name, String(one)]));
        open({attributes, identity: Object.keys(attributes)});
    } catch (error) {
        put("choices", element("span", "bad", `Cannot read this: ${messageOf(error)}.`));
    }
}

/** Forgets the customer, as when the user signs out. */
export function closeCustomer() {
    show(undefined);
}

/** @param {() => Activity | undefined} activity returns the latest */
export function startCustomerPage(activity) {
    latestActivity = activity;
    onKeyClick(open);
    byId("find").addEventListener("submit", search);
    byId("back").addEventListener("click", () => history.back());
    byId("refresh").addEventListener("click", load);
    addEventListener("popstate", closeCustomer);
}
