// The node's JSON, and the requests for it. Paths are relative, so the page also works under a proxy's prefix.

/**
 * What one node decided during one interval.
 * @typedef {[name: string, admitted: number, denied: number, wouldDeny: number]} LimitRow
 * @typedef {[label: string, admitted: number, denied: number]} LabelRow of a route, a rule or all throttles
 * @typedef {[counter: string, limit: string, admitted: number, denied: number, key?: Values,
 *            attributes?: Values]} KeyRow
 * @typedef {[lengthMs: number, admitted: number, denied: number, degraded: number,
 *            limits: LimitRow[], routes: LabelRow[], keys: KeyRow[], others: LabelRow[]]} SampleBody
 */

/**
 * A key's attributes, and the other safe attributes of one of its requests. A value that the node withholds is null.
 * @typedef {Record<string, string | null>} Values
 * @typedef {{key: Values, attributes: Values}} Name
 */

/**
 * A key that was lately denied, or is near a quota (`hot_keys` in docs/reference/rpc.md).
 * @typedef {Name & {counter: string, limit: string, age_ms: number, denied?: number, reason?: string, used?: number,
 *                   amount?: number}} Sighting
 */

/**
 * A node's part of a strict cap. `base` is of one counter; the rest are sums over the `hot` counters.
 * @typedef {{name: string, base: number, hot: number, share: number, lent: number, borrowed: number}} Cap
 */

/**
 * @typedef {object} NodeStatus
 * @property {string} version
 * @property {number} uptime_ms
 * @property {number} workers
 * @property {number} counters
 * @property {number} pool_percent how full its fullest memory pool is
 * @property {boolean} ready
 * @property {boolean} draining
 * @property {boolean} has_lease
 * @property {boolean} store_failing
 * @property {boolean} reload_failed
 * @property {Cap[]} caps
 * @property {{kind: string, what: string, advice: string, runbook?: string}[]} [problems] older nodes lack these four
 * @property {{region: string, age_ms: Record<string, number>}[]} [reports] by class, the most urgent first
 * @property {Sighting[]} [denied]
 * @property {Sighting[]} [near_quota]
 */

/**
 * @typedef {object} Member
 * @property {string} name
 * @property {string} region
 * @property {"alive" | "suspect" | "dead" | "left"} state
 * @property {"current" | "loading" | "silent" | "unsupported" | "none"} coverage how its samples are coming in
 * @property {NodeStatus | null} status
 */

/**
 * @typedef {object} Limit
 * @property {string} name
 * @property {string} algorithm
 * @property {"enforce" | "shadow" | "canary"} mode
 * @property {number} canary_ppm
 * @property {"" | "strict" | "loose"} cap empty unless it is global
 * @property {number} amount
 * @property {number} period_us
 * @property {string} unit a quota's period
 * @property {number} capacity what answers show as `limit`, unless a tier, an override or a penalty changes it
 * @property {boolean} penalty
 * @property {boolean} keep_previous
 * @property {string} shard_by empty: none
 * @property {string[]} key
 */

/**
 * A limit that has applied to none of the region's `requests`. `when` has the attributes of its conditions.
 * @typedef {{name: string, key: string[], when: string[], requests: number}} UnusedLimit
 */

/**
 * @typedef {object} Activity
 * @property {string} node the one that answers
 * @property {string} region
 * @property {number} run changes when that node restarts, which voids the cursor
 * @property {number} uptime_ms
 * @property {number} cursor for the next request
 * @property {number} pending samples that did not fit this response
 * @property {number} limit_count may exceed the length of `limits`
 * @property {Limit[]} limits
 * @property {UnusedLimit[]} unused_limits
 * @property {string[]} lists
 * @property {{name: string, removed: boolean}[]} regions
 * @property {Member[]} members of all regions
 * @property {[node: string, ageMs: number, body: SampleBody][]} samples
 */

/**
 * The results of the methods, as far as the page uses them (docs/reference/rpc.md).
 * @typedef {{attribute: string, present: boolean, holds?: boolean}} Requirement
 * @typedef {{name: string, touched: boolean, key: Requirement[], when: Requirement[], error?: string, cost?: number,
 *            override?: number, amount?: number, limit?: number, run_time_override?: Override,
 *            penalty?: {do: string}[]}} ExplainedLimit
 * @typedef {{attributes?: Record<string, string>, keys?: Record<string, string>,
 *            rule?: {name: string, action: string} | null, limits: ExplainedLimit[]}} Explanation
 * @typedef {{name: string, allowed: boolean, mode: string, limit: number, remaining: number,
 *            retry_after_ms: number, reset_after_ms: number}} Counter
 * @typedef {{allowed: boolean, decided_by: string | null, reason?: string, retry_after_ms: number, delay_ms: number,
 *            degraded?: boolean, limits?: Counter[]}} Decision
 * @typedef {{attributes: Record<string, unknown>, cost: number}} Question
 * @typedef {{amount: number, ttl_ms: number | null, note: string | null}} Override
 * @typedef {{used: number | null, limit: number, reset_after_ms: number | null, estimate?: boolean,
 *            accuracy?: string}} Usage
 * @typedef {{start_ms: number, length_ms: number, region: string, node: string | null, cause: string, class: string,
 *            count: number, ongoing?: boolean}} Incident
 * @typedef {{ts: string, node: string, reason: string, decided_by?: string}} LoggedDenial
 * @typedef {"admin" | "not_admin" | "no_tokens"} Access
 */

const TIMEOUT_MS = 8000;
const TOKEN_KEY = "headroom-token";

/** The node answered with an error. */
export class HttpError extends Error {
    /**
     * @param {number} status
     * @param {string} message
     */
    constructor(status, message) {
        super(message);
        this.status = status;
    }
}

/** @param {unknown} error */
export function messageOf(error) {
    return error instanceof Error ? error.message : String(error);
}

let token = "";
try {
    token = sessionStorage.getItem(TOKEN_KEY) ?? "";
} catch {
    // Storage is blocked: the token lasts until the page is reloaded.
}

export function hasToken() {
    return token !== "";
}

/** @param {string} value empty: none */
export function setToken(value) {
    token = value;
    try {
        sessionStorage.setItem(TOKEN_KEY, value);
    } catch {
        // As above.
    }
}

/**
 * The token has a header of its own, which leaves `Authorization` to a proxy in front.
 * @param {string} path
 * @param {RequestInit} [options]
 */
async function request(path, options) {
    const headers = new Headers(hasToken() ? {"X-Headroom-Token": token} : {});
    const response = await fetch(`dashboard/${path}`, {...options, headers, signal: AbortSignal.timeout(TIMEOUT_MS)});
    if (response.ok) {
        return response.json();
    }
    const isProblem = response.headers.get("Content-Type") === "application/problem+json";
    throw new HttpError(response.status, isProblem ? (await response.json()).detail : `status ${response.status}`);
}

/** @type {(cursor: number) => Promise<Activity>} */
export const fetchActivity = (cursor) => request(`activity/${cursor}`);

/** @type {() => Promise<Access>} */
export const fetchAccess = () => request("access");

/** @type {(method: string, params: object) => ReturnType<typeof request>} */
export const call = (method, params) => request(method, {method: "POST", body: JSON.stringify(params)});

/** @type {(question: Question) => Promise<Explanation>} */
export const explain = (question) => call("explain", question);

/** @type {(question: Question) => Promise<Decision>} */
export const peek = (question) => call("peek", question);

/** @type {(attributes: Record<string, string>, limit: string) => Promise<Usage>} */
export const usage = async (attributes, limit) => (await call("usage", {attributes, limits: [limit]})).limits[0];

/** @type {() => Promise<Incident[]>} */
export const fetchIncidents = async () => (await call("incidents", {})).incidents;

/** @type {(query: object) => Promise<{lines: string[], cursor: string | null}>} */
export const searchLog = (query) => call("audit.search", query);
