// The sections about decisions: totals, limits, routes, hot keys, and limits that are not fully enforced.

import {areaChart, heatmap} from "./charts.js";
import {element, fill, inputById, meter, prose, table} from "./dom.js";
import {compact, describeLimit, describeMode, percent, whole} from "./format.js";
import {hiddenHint, hiddenNames, keyLabel, renderKeyLists} from "./keys.js";

/** @import {Activity, Limit, UnusedLimit} from "./api.js" */
/** @import {Series, Timeline, Traffic} from "./timeline.js" */

const LIMIT_CARDS_MAX = 12;
const UNUSED_NOTES_MAX = 12;
const THROTTLE = "rates given by Envoy, Redis or the caller";

/** How the node writes a value that is not listed as safe. */
const HASHED = /^#[0-9a-f]{32}$/;

/** @param {Timeline} timeline */
function renderFacts(timeline) {
    const {admitted, denied} = timeline.region;
    const wouldDeny = [...timeline.by.limits.values()].reduce((sum, limit) => sum + limit.wouldDeny.recentRate, 0);
    const facts = [
        [compact(admitted.recentRate), "admitted per second"],
        [compact(denied.recentRate), "denied per second"],
        [percent(denied.recentRate, admitted.recentRate + denied.recentRate), "of requests denied"],
        [compact(wouldDeny), "would deny per second"],
    ];
    fill("facts", ...facts.map(([value, what]) =>
        element("div", "", element("b", "", value), element("span", "", what))));
}

/**
 * Totals over the time range.
 * @param {Traffic} traffic
 * @param {[what: string, series: Series][]} more shown unless they are 0
 */
function figures(traffic, more) {
    const shown = more.filter(([, series]) => series.total > 0);
    shown.unshift(["admitted", traffic.admitted], ["denied", traffic.denied]);
    return element("div", "figures", ...shown.map(([what, series]) =>
        element("span", "", element("b", "", whole(series.total)), ` ${what}`)));
}

/**
 * @param {Timeline} timeline
 * @param {string} name
 * @param {Limit | undefined} limit
 */
function limitCard(timeline, name, limit) {
    const traffic = timeline.traffic("limits", name);
    const tags = limit ? [limit.mode !== "enforce" && describeMode(limit), limit.cap && `${limit.cap} cap`] : [];
    return element(
        "section", "card",
        element("h3", "", name, ...tags.flatMap((tag) => tag ? [element("span", "tag", tag)] : [])),
        element("p", "soft small", limit ? describeLimit(limit) : name === "throttle" ? THROTTLE : ""),
        figures(traffic, [["would deny", traffic.wouldDeny]]),
        areaChart(timeline, traffic, 2),
    );
}

/** @param {UnusedLimit} limit */
function unusedNote({name, key, when, requests}) {
    const list = (/** @type {string[]} */ names) => names.map((one) => `\`${one}\``).join(", ");
    return prose("", [
        `\`${name}\` has applied to none of ${whole(requests)} requests.`,
        ...key.length > 0 ? [`Its key is ${list(key)}.`] : [],
        ...when.length > 0 ? [`It has conditions on ${list(when)}.`] : [],
    ].join(" "));
}

/**
 * These limits have no traffic, so they may have no card.
 * @param {UnusedLimit[]} limits
 */
function renderUnused(limits) {
    const notes = limits.slice(0, UNUSED_NOTES_MAX).map(unusedNote);
    const more = limits.length > notes.length ? " `headroom status` names more such limits." : "";
    const hint = "A limit applies only to requests that have every attribute of its key, meet its conditions, " +
        "and name it if they have `limits`.";
    fill("unused", ...notes.length > 0 ? [element("div", "notice", ...notes, prose("hint", hint + more))] : []);
}

/**
 * Cards are in the order of their names, so that they stay in place. If there are too many, denials count first.
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderLimits(activity, timeline) {
    const known = new Map(activity.limits.map((limit) => [limit.name, limit]));
    const filter = inputById("filter").value.trim().toLowerCase();
    const ranked = [...new Set([...known.keys(), ...timeline.by.limits.keys()])]
        .filter((name) => name.toLowerCase().includes(filter))
        .map((name) => ({name, traffic: timeline.traffic("limits", name)}))
        .map(({name, traffic}) => ({name, denials: traffic.denied.total + traffic.wouldDeny.total, all: traffic.total}))
        .sort((a, b) => b.denials - a.denials || b.all - a.all);
    const names = ranked.slice(0, LIMIT_CARDS_MAX).map(({name}) => name).sort();
    const cards = names.map((name) => limitCard(timeline, name, known.get(name)));
    if (ranked.length > names.length) {
        const total = filter === "" ? Math.max(activity.limit_count, ranked.length) : ranked.length;
        cards.push(prose("hint", `The ${names.length} of ${whole(total)} limits that deny most. Filter for others.`));
    } else if (names.length === 0) {
        cards.push(prose("card soft", filter === ""
            ? "No limits are defined. Name a file with `limits` in the node file, or run `headroom limits put`."
            : "No limit has such a name."));
    }
    fill("limits", ...cards);
    renderUnused(activity.unused_limits.filter(({name}) => name.toLowerCase().includes(filter)));
}

/**
 * @param {Map<string, Traffic>} traffics
 * @param {(name: string, traffic: Traffic) => (Node | string)[]} label
 */
function heatmapRows(traffics, label) {
    return [...traffics].sort((a, b) => b[1].total - a[1].total).map(([name, traffic]) => (
        {traffic, label: Object.assign(element("span", "label", ...label(name, traffic)), {title: name})}));
}

/** @param {Timeline} timeline */
function renderRoutes(timeline) {
    const routes = timeline.by.routes;
    if (routes.size === 0) {
        fill("routes", prose("soft", "No request in this time had the attribute `route` or `path`."));
        return;
    }
    const rows = heatmapRows(routes, (name) => [element("code", "", HASHED.test(name) ? name.slice(0, 13) : name)]);
    const hint = [...routes.keys()].some((name) => HASHED.test(name))
        ? "Names that begin with # are keyed hashes of a `route`, or of `path` in requests without one. If its " +
          "values hold nothing private, add that attribute to `safe_attributes` in each node file and restart."
        : "Stronger is busier, and red is the part that was denied. Under load these are estimates from a sample.";
    fill("routes", heatmap(timeline, rows), prose("hint", hint));
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderKeys(activity, timeline) {
    const rows = heatmapRows(timeline.by.keys, (counter, traffic) =>
        [keyLabel(counter, timeline.names.get(counter)), element("span", "soft", ` ${traffic.limit}`)]);
    if (rows.length === 0) {
        fill("keys", prose("soft", "No request in this time touched a counter."));
        return;
    }
    const hidden = [...timeline.by.keys].flatMap(([counter, traffic]) => {
        const name = timeline.names.get(counter);
        return name ? hiddenNames(name.key) : activity.limits.find((limit) => limit.name === traffic.limit)?.key ?? [];
    });
    fill("keys", heatmap(timeline, rows),
        prose("hint", "A row is one key's counter of one limit. Under load these are estimates from a sample."),
        ...hiddenHint(hidden));
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
function renderRollout(activity, timeline) {
    const rows = activity.limits.filter((limit) => limit.mode !== "enforce").map((limit) => {
        const {denied, wouldDeny, total} = timeline.traffic("limits", limit.name);
        const all = denied.total + wouldDeny.total;
        return [limit.name, describeMode(limit), whole(total), whole(denied.total), whole(wouldDeny.total),
            meter(all / Math.max(total, 1), "would-deny", percent(all, total))];
    });
    fill("rollout", rows.length === 0
        ? prose("soft", "All limits are enforced. Try a new one with `mode: shadow` or `canary: 10%` to see here " +
            "what it would deny.")
        : table([["Limit"], ["Mode"], ["Requests", "n"], ["Denied", "n"], ["Would deny", "n"],
            ["Denied if enforced"]], rows));
}

/**
 * @param {Activity} activity
 * @param {Timeline} timeline
 */
export function renderTraffic(activity, timeline) {
    renderFacts(timeline);
    fill("total", figures(timeline.region, [["degraded", timeline.degraded]]), areaChart(timeline, timeline.region, 3));
    renderLimits(activity, timeline);
    renderRoutes(timeline);
    renderKeys(activity, timeline);
    renderKeyLists(activity);
    renderRollout(activity, timeline);
}
