// Adds up the nodes' samples. Nodes end their intervals at different moments, so each sample is spread over the slots
// that it overlaps. Times are milliseconds of the serving node's uptime.

/** @import {Activity, Member, Name, SampleBody} from "./api.js" */
/** @typedef {{node: string, end: number, body: SampleBody}} Sample */

export const SLOT_MS = 2000;
const HISTORY_MS = 600000;
const HEATMAP_ROWS = 12;

/** "Now" is the mean of so many slots. */
const RECENT_SLOTS = 5;

/** One quantity, slot by slot. */
export class Series {
    /** @param {number} slots */
    constructor(slots) {
        this.values = new Float64Array(slots);
        this.total = 0;
    }

    /**
     * @param {[slot: number, part: number][]} parts
     * @param {number} amount
     */
    add(parts, amount) {
        for (const [slot, part] of parts) {
            this.values[slot] += part * amount;
            this.total += part * amount;
        }
    }

    /**
     * The mean per second from one slot up to another.
     * @param {number} from
     * @param {number} [to]
     */
    rate(from, to = from + 1) {
        return this.values.subarray(from, to).reduce((a, b) => a + b, 0) * 1000 / ((to - from) * SLOT_MS);
    }

    get recentRate() {
        return this.rate(this.values.length - RECENT_SLOTS, this.values.length);
    }
}

/** The decisions of the region, or of one node, limit, route or key. */
export class Traffic {
    /**
     * @param {number} slots
     * @param {string} [limit] of a key
     */
    constructor(slots, limit = "") {
        this.limit = limit;
        this.admitted = new Series(slots);
        this.denied = new Series(slots);
        this.wouldDeny = new Series(slots);
    }

    /**
     * @param {[slot: number, part: number][]} parts
     * @param {number} admitted
     * @param {number} denied
     * @param {number} [wouldDeny]
     */
    add(parts, admitted, denied, wouldDeny = 0) {
        this.admitted.add(parts, admitted);
        this.denied.add(parts, denied);
        this.wouldDeny.add(parts, wouldDeny);
    }

    get total() {
        return this.admitted.total + this.denied.total + this.wouldDeny.total;
    }
}

/**
 * The members of the serving node's region, but for those that have left.
 * @param {Activity} activity
 * @returns {Member[]}
 */
export function regionMembers(activity) {
    return activity.members.filter((member) => member.region === activity.region && member.state !== "left");
}

/** The samples that the page has received. */
export class History {
    /** @type {Sample[]} */
    samples = [];
    cursor = 0;
    run = 0;

    /**
     * False: the node has restarted, and must be asked again from the beginning.
     * @param {Activity} activity the answer to this.cursor
     */
    take(activity) {
        if (activity.run !== this.run && this.cursor !== 0) {
            Object.assign(this, new History());
            return false;
        }
        this.run = activity.run;
        this.cursor = activity.cursor;
        this.samples = this.samples
            .concat(activity.samples.map(([node, age, body]) => ({node, end: activity.uptime_ms - age, body})))
            .filter((sample) => activity.uptime_ms - sample.end < HISTORY_MS + 5 * SLOT_MS);
        return true;
    }

    /**
     * Until when all nodes that answer have reported. A later slot would show a drop that is not real.
     * @param {Activity} activity
     */
    completeUntil(activity) {
        const latest = new Map(this.samples.map((sample) => [sample.node, sample.end]));
        const ends = regionMembers(activity)
            .filter((member) => member.coverage === "current")
            .map((member) => latest.get(member.name) ?? 0)
            .filter((end) => activity.uptime_ms - end < 4 * SLOT_MS); // not one that has only just started
        return Math.min(activity.uptime_ms, ...ends);
    }

    /** @param {Activity} activity */
    lengthMs(activity) {
        return this.samples.reduce((length, sample) => Math.max(length, activity.uptime_ms - sample.end), 0);
    }
}

/**
 * The names with the largest sums. There may be thousands of others, which get no series.
 * @param {[name: string, amount: number][]} amounts
 */
function busiest(amounts) {
    /** @type {Map<string, number>} */
    const sums = new Map();
    amounts.forEach(([name, amount]) => sums.set(name, (sums.get(name) ?? 0) + amount));
    return new Set([...sums].sort((a, b) => b[1] - a[1]).slice(0, HEATMAP_ROWS).map(([name]) => name));
}

/** All series of one time range. */
export class Timeline {
    /** @type {Record<"nodes" | "limits" | "routes" | "keys", Map<string, Traffic>>} */
    by = {nodes: new Map(), limits: new Map(), routes: new Map(), keys: new Map()};

    /** @type {Map<string, Name>} by counter */
    names = new Map();

    /**
     * @param {History} history
     * @param {Activity} activity the latest
     * @param {number} rangeMs
     */
    constructor(history, activity, rangeMs) {
        this.slots = rangeMs / SLOT_MS;
        this.start = Math.floor(history.completeUntil(activity) / SLOT_MS) * SLOT_MS - rangeMs;
        this.startEpochMs = Date.now() - (activity.uptime_ms - this.start);
        this.nodeCount = regionMembers(activity).length;
        this.region = new Traffic(this.slots);
        this.degraded = new Series(this.slots);
        this.reporting = new Series(this.slots);
        const samples = history.samples.filter((sample) => sample.end > this.start);
        const routes = busiest(samples.flatMap((sample) => sample.body[5]).map((row) => [row[0], row[1] + row[2]]));
        const keys = busiest(samples.flatMap((sample) => sample.body[6]).map((row) => [row[0], row[2] + row[3]]));
        this.shown = {routes, keys};
        samples.forEach((sample) => this.#add(sample));
    }

    /**
     * Have some nodes reported for this slot, but not all?
     * @param {number} slot
     */
    isIncomplete(slot) {
        const nodes = this.reporting.values[slot];
        return nodes > 0.5 && nodes < this.nodeCount - 0.5;
    }

    /** @param {number} slot */
    epochMs(slot) {
        return this.startEpochMs + slot * SLOT_MS;
    }

    /**
     * @param {keyof Timeline["by"]} kind
     * @param {string} name
     */
    traffic(kind, name) {
        return this.by[kind].get(name) ?? new Traffic(this.slots);
    }

    /** @param {Sample} sample */
    #add(sample) {
        const [lengthMs, admitted, denied, degraded, limits, routes, keys, others] = sample.body;
        const parts = this.#overlaps(sample.end - lengthMs, sample.end);
        if (parts.length === 0) {
            return;
        }
        this.region.add(parts, admitted, denied);
        this.degraded.add(parts, degraded);
        this.reporting.add(parts, lengthMs / SLOT_MS);
        this.#entry("nodes", sample.node).add(parts, admitted, denied);
        limits.forEach((row) => this.#entry("limits", row[0]).add(parts, row[1], row[2], row[3]));
        others.forEach((row) => this.#entry("limits", row[0]).add(parts, row[1], row[2]));
        routes.filter((row) => this.shown.routes.has(row[0]))
            .forEach((row) => this.#entry("routes", row[0]).add(parts, row[1], row[2]));
        for (const [counter, limit, good, bad, key, attributes] of keys.filter((row) => this.shown.keys.has(row[0]))) {
            this.#entry("keys", counter, limit).add(parts, good, bad);
            if (key !== undefined && attributes !== undefined) {
                this.names.set(counter, {key, attributes});
            }
        }
    }

    /**
     * @param {keyof Timeline["by"]} kind
     * @param {string} name
     * @param {string} [limit]
     */
    #entry(kind, name, limit) {
        const entry = this.by[kind].get(name) ?? new Traffic(this.slots, limit);
        this.by[kind].set(name, entry);
        return entry;
    }

    /**
     * The slots that an interval overlaps, each with its part of the interval.
     * @param {number} from
     * @param {number} to
     */
    #overlaps(from, to) {
        /** @type {[number, number][]} */
        const parts = [];
        const first = (from - this.start) / SLOT_MS;
        const last = (to - this.start) / SLOT_MS;
        for (let slot = Math.max(0, Math.floor(first)); slot < Math.min(last, this.slots); slot++) {
            parts.push([slot, (Math.min(last, slot + 1) - Math.max(first, slot)) / (last - first)]);
        }
        return parts;
    }
}
