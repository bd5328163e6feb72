// Numbers, times and limits as text.

/** @import {Limit} from "./api.js" */

const WHOLE = new Intl.NumberFormat("en-US", {maximumFractionDigits: 0});
const COMPACT = new Intl.NumberFormat("en-US", {notation: "compact", maximumSignificantDigits: 3});
const SMALL = new Intl.NumberFormat("en-US", {maximumSignificantDigits: 2});

/** @type {[string, number][]} */
const UNITS_MS = [["d", 86400000], ["h", 3600000], ["min", 60000], ["s", 1000], ["ms", 1]];

/** @param {number} number */
export function whole(number) {
    return WHOLE.format(number);
}

/**
 * 0.25, 7.5, 950, 12.3K
 * @param {number} number
 */
export function compact(number) {
    if (number > 0 && number < 0.01) {
        return "<0.01";
    }
    return (number < 10 ? SMALL : COMPACT).format(number);
}

/**
 * @param {number} part
 * @param {number} total
 */
export function percent(part, total) {
    const value = total > 0 ? 100 * part / total : 0;
    return value > 0 && value < 0.1 ? "<0.1%" : `${value < 10 ? SMALL.format(value) : whole(value)}%`;
}

/**
 * @param {number} count
 * @param {string} noun
 */
export function counted(count, noun) {
    return `${whole(count)} ${noun}${count === 1 ? "" : "s"}`;
}

/**
 * Attributes as the search field takes them.
 * @param {Record<string, string>} attributes
 */
export function pairs(attributes) {
    const entries = Object.entries(attributes);
    if (entries.some(([, value]) => /[\n\r]/.test(value) || (value.includes('"') && value.includes("'")))) {
        return JSON.stringify(attributes);
    }
    const quoted = (/** @type {string} */ value) => value.includes('"') ? `'${value}'` : `"${value}"`;
    return entries.map(([name, value]) => `${name}=${/^$|[\s"']/.test(value) ? quoted(value) : value}`).join(" ");
}

/**
 * In the largest unit of which it has two.
 * @param {number} ms
 */
export function duration(ms) {
    const [unit, size] = UNITS_MS.find(([, size]) => ms >= 2 * size) ?? ["ms", 1];
    return `${whole(ms / size)} ${unit}`;
}

/**
 * The time of day, in the browser's zone.
 * @param {number} epochMs
 */
export function clock(epochMs) {
    return new Date(epochMs).toLocaleTimeString("en-GB");
}

/** @param {number} ms */
function period(ms) {
    const [unit, size] = UNITS_MS.find(([, size]) => ms % size === 0) ?? ["ms", 1];
    return ms === size ? `/${unit}` : ` per ${ms / size} ${unit}`;
}

/**
 * "100/min per api_key"
 * @param {Limit} limit
 */
export function describeLimit(limit) {
    const key = limit.key.length > 0 ? ` per ${limit.key.join(" and ")}` : " in all";
    if (limit.algorithm === "retry_budget") {
        return `retry budget${key}`;
    }
    if (limit.algorithm === "concurrency") {
        return `${whole(limit.amount)} at a time${key}`;
    }
    return whole(limit.amount) + (limit.unit === "" ? period(limit.period_us / 1000) : `/${limit.unit}`) + key;
}

/** @param {Limit} limit */
export function describeMode(limit) {
    return limit.mode === "canary" ? `canary ${limit.canary_ppm / 10000}%` : limit.mode;
}
