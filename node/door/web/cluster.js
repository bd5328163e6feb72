// The sections about the cluster: its health, nodes, regions and global caps.

import {byId, element, fill, meter, prose, table} from "./dom.js";
import {compact, counted, describeLimit, duration, percent, whole} from "./format.js";
import {regionMembers} from "./timeline.js";

/** @import {Activity, Cap, Limit, Member} from "./api.js" */
/** @import {Timeline} from "./timeline.js" */
/** @typedef {{word: string, tone: "good" | "soft" | "warn" | "bad", notice?: string, runbook?: string}} Condition */

/** For what the page finds out by itself. The problems of `status` name their own. */
export const RUNBOOKS = {
    down: "docs/operate/troubleshooting.md#a-node-is-down",
    older: "docs/operate/upgrading.md",
    starting: "docs/operate/runbook/nodes.md#a-node-is-not-ready",
    majority: "docs/operate/troubleshooting.md#a-node-has-no-majority",
    store: "docs/operate/troubleshooting.md#the-disk-is-full",
    reload: "docs/operate/runbook/limits.md#when-a-node-refuses-the-file",
    region: "docs/operate/troubleshooting.md#a-region-is-silent",
    degraded: "docs/operate/troubleshooting.md#answers-are-degraded",
};

/** The kinds of problems in `status` that the page has its own words for. */
const WORDED = ["stopping", "not_ready", "no_majority", "store_failing", "files_refused"];

const NONE = "–";
const MISSING = "The figures lack what it decided, except for what this page had already fetched.";

/**
 * The worst that is to be said of a member of this region.
 * @param {Member} member
 * @returns {Condition}
 */
function conditionOf({state, coverage, status}) {
    /** @type {[boolean | undefined, Condition][]} */
    const conditions = [
        [state === "left", {word: "left", tone: "soft"}],
        [state === "dead", {word: "down", tone: "bad", runbook: RUNBOOKS.down, notice: `is down. ${MISSING}`}],
        [state === "suspect" || coverage === "silent", {word: "not answering", tone: "bad", runbook: RUNBOOKS.down,
            notice: `is not answering. ${MISSING}`}],
        [coverage === "unsupported", {word: "older version", tone: "warn", runbook: RUNBOOKS.older,
            notice: "runs a version without the dashboard. The figures lack what it decides."}],
        [status === null, {word: "loading", tone: "soft"}],
        [status?.draining, {word: "stopping", tone: "warn"}],
        [!status?.ready, {word: "starting", tone: "warn", runbook: RUNBOOKS.starting, notice: "is not ready."}],
        [!status?.has_lease, {word: "no majority", tone: "bad", runbook: RUNBOOKS.majority,
            notice: "is not in contact with a majority of its region, so `on_unavailable` decides its requests."}],
        [status?.store_failing, {word: "store failing", tone: "bad", runbook: RUNBOOKS.store,
            notice: "cannot write to its store. Its log says why."}],
        [status?.reload_failed, {word: "reload failed", tone: "warn", runbook: RUNBOOKS.reload,
            notice: "refused a changed file, and keeps the old one. Its log says why."}],
    ];
    return conditions.find(([holds]) => holds)?.[1] ?? {word: "serving", tone: "good"};
}

/**
 * @param {Activity} activity
 * @returns {(Condition & {name: string, members: Member[], alive: number})[]}
 */
function regionsOf(activity) {
    const names = new Set([...activity.regions.map(({name}) => name), ...activity.members.map(({region}) => region)]);
    return [...names].sort().map((name) => {
        const members = activity.members.filter((member) => member.region === name && member.state !== "left");
        const alive = members.filter((member) => member.state === "alive").length;
        const region = {name, members, alive};
        if (activity.regions.some((one) => one.name === name && one.removed)) {
            return {...region, word: "removed", tone: "soft"};
        }
        if (alive === 0) {
            return {...region, word: "unreachable", tone: "bad", runbook: RUNBOOKS.region,
                notice: "cannot be reached from this node."};
        }
        if (alive < members.length) {
            return {...region, word: "nodes down", tone: "warn"};
        }
        return {...region, word: "up", tone: "good"};
    });
}

/**
 * @param {string} text
 * @param {Condition["tone"]} tone
 * @param {{text: string, runbook?: string}[]} notices
 */
export function renderHealth(text, tone, notices) {
    const badge = byId("health");
    if (badge.textContent !== text) { // screen readers announce each change
        badge.textContent = text;
    }
    badge.className = `badge ${tone}`;
    fill("notices", ...notices.map(({text, runbook}) =>
        prose("notice", runbook ? `${text} Runbook: \`${runbook}\`` : text)));
}

/**
 * @param {Timeline} timeline
 * @returns {(Condition & {subject: string})[]}
 */
function degradation({region, degraded}) {
    const all = region.admitted.recentRate + region.denied.recentRate;
    const notice = `are degraded: ${percent(degraded.recentRate, all)} were made without a counter's owner. A node ` +
        "is down or overloaded, or `cluster.call_deadline` is too short.";
    return degraded.recentRate > all / 100
        ? [{subject: "Decisions", word: "degraded", tone: "warn", notice, runbook: RUNBOOKS.degraded}] : [];
}

/**
 * The problems in the nodes' `status`, each once, but for those that the page already shows in its own words.
 * @param {Activity} activity
 * @returns {(Condition & {subject: string})[]}
 */
function reportedProblems(activity) {
    const worded = new Set(WORDED);
    const members = regionMembers(activity);
    if (members.some(({state}) => state === "dead")) {
        worded.add("member_down");
    }
    if (regionsOf(activity).some(({notice}) => notice)) {
        worded.add("region_unreachable");
    }
    const all = members.filter(({coverage}) => coverage === "current")
        .flatMap(({name, status}) => (status?.problems ?? []).map((problem) => ({name, ...problem})))
        .filter(({kind}) => !worded.has(kind));
    const distinct = new Map(all.map((problem) => [problem.what, problem]));
    return [...distinct.values()].map(({kind, what, advice, runbook}) => ({
        subject: all.filter((problem) => problem.what === what).map(({name}) => name).sort().join(", "),
        word: kind.replaceAll("_", " "), tone: "warn", notice: `– ${what} ${advice}`, runbook,
    }));
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderHeader(activity, timeline) {
    const members = regionMembers(activity);
    const troubles = [
        ...members.map((member) => ({subject: member.name, ...conditionOf(member)})),
        ...regionsOf(activity).filter(({notice}) => notice)
            .map((region) => ({subject: `Region ${region.name}`, ...region})),
        ...degradation(timeline),
        ...reportedProblems(activity),
    ].filter(({tone}) => tone === "warn" || tone === "bad");
    const notices = troubles.flatMap(({subject, notice, runbook}) =>
        notice ? [{text: `${subject} ${notice}`, runbook}] : []);
    if (troubles.length === 0) {
        renderHealth("Healthy", "good", []);
    } else {
        const [{subject, word}] = troubles;
        const text = troubles.length === 1 ? `${subject}: ${word}` : `${troubles.length} problems`;
        renderHealth(text, troubles.some(({tone}) => tone === "bad") ? "bad" : "warn", notices);
    }
    const reporting = members.filter((member) => member.coverage === "current").length;
    document.title = `Headroom, region ${activity.region}`;
    fill("title", document.title);
    fill("subtitle", `${reporting} of ${counted(members.length, "node")} reporting, seen from ${activity.node}`);
}

/**
 * @param {Member} member
 * @param {Timeline} timeline
 */
function nodeRow(member, timeline) {
    const {word, tone} = conditionOf(member);
    const head = [member.name, element("span", tone, word)];
    const status = member.status;
    if (status === null || member.coverage !== "current") {
        return [...head, ...Array(7).fill(NONE)];
    }
    const {admitted, denied} = timeline.traffic("nodes", member.name);
    return [...head, compact(admitted.recentRate + denied.recentRate),
        percent(denied.recentRate, admitted.recentRate + denied.recentRate), whole(status.counters),
        meter(status.pool_percent / 100, status.pool_percent < 80 ? "admitted" : "denied", `${status.pool_percent}%`),
        whole(status.workers), duration(status.uptime_ms), status.version];
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderNodes(activity, timeline) {
    const members = activity.members.filter((member) => member.region === activity.region)
        .sort((a, b) => a.name.localeCompare(b.name, "en", {numeric: true}));
    fill("nodes", table(
        [["Node"], ["State"], ["Decisions/s", "n"], ["Denied", "n"], ["Counters", "n"], ["Fullest pool"],
            ["Workers", "n"], ["Uptime", "n"], ["Version"]],
        members.map((member) => nodeRow(member, timeline))));
}

/**
 * How long the oldest usage report of each class has waited for the link to a region, on any node of this one.
 * @param {Activity} activity
 * @param {string} name
 */
function reportAges(activity, name) {
    const ages = regionMembers(activity).filter(({coverage}) => coverage === "current")
        .flatMap(({status}) => status?.reports ?? []).filter(({region}) => region === name).map(({age_ms}) => age_ms);
    const seconds = (/** @type {string} */ one) => (Math.max(...ages.map((age) => age[one])) / 1000).toFixed(1);
    return ages.length === 0 ? NONE : Object.keys(ages[0]).map((one) => `${one} ${seconds(one)} s`).join(", ");
}

/** @param {Activity} activity */
function renderRegions(activity) {
    const rows = regionsOf(activity).map(({name, word, tone, members, alive}) => [
        element("span", "", name, ...name === activity.region ? [element("span", "tag", "this page")] : []),
        element("span", tone, word),
        `${alive} of ${members.length}`,
        members.map((member) => member.name + (member.state === "alive" ? "" : ` (${member.state})`)).sort().join(", "),
        reportAges(activity, name),
    ]);
    fill("regions", table(
        [["Region"], ["State"], ["Alive", "n"], ["Nodes", "wrap"], ["Reports to it have waited", "wrap"]], rows));
}

/**
 * The region's part of a strict cap: its base share of one counter, and what it has lent and borrowed in all.
 * @param {Activity} activity
 * @param {Limit} limit
 */
function shareCells(activity, limit) {
    const parts = regionMembers(activity).filter((member) => member.coverage === "current")
        .flatMap((member) => member.status?.caps ?? []).filter((cap) => cap.name === limit.name);
    const sum = (/** @type {(cap: Cap) => number} */ of) => whole(parts.reduce((total, cap) => total + of(cap), 0));
    if (parts.length === 0) {
        return [NONE, NONE, NONE];
    }
    return [whole(Math.max(...parts.map((cap) => cap.base))), sum((cap) => cap.lent), sum((cap) => cap.borrowed)];
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderCaps(activity, timeline) {
    const rows = activity.limits.filter((limit) => limit.cap !== "").map((limit) => {
        const {admitted, denied} = timeline.traffic("limits", limit.name);
        return [limit.name, limit.cap, describeLimit(limit), compact(admitted.recentRate), compact(denied.recentRate),
            ...shareCells(activity, limit)];
    });
    fill("caps", rows.length === 0
        ? prose("soft", "No limit has `scope: global`.")
        : table([["Global cap"], ["Kind"], ["Over all regions"], ["Admitted/s here", "n"], ["Denied/s here", "n"],
            ["Base share", "n"], ["Lent", "n"], ["Borrowed", "n"]], rows));
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
export function renderCluster(activity, timeline) {
    renderHeader(activity, timeline);
    renderNodes(activity, timeline);
    renderRegions(activity);
    renderCaps(activity, timeline);
}
