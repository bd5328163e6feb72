import { flag, integer, list, map, optional, text } from "./rpc/shape.js";

/** What one limit says about a request. */
export interface Limit {
  readonly name: string;
  readonly allowed: boolean;
  readonly mode: "enforce" | "shadow";
  readonly limit: number;
  readonly remaining: number;
  readonly retryAfterMs: number | null;
  /** -1 for a quota per lifetime. */
  readonly resetAfterMs: number;
  /** The time that `limit` is for. Slots and a quota per lifetime have none. */
  readonly windowMs?: number;
  /** It is the rate of a `throttle`, which has no `windowMs` either. */
  readonly throttle?: true;
  /** Its units return one by one over `windowMs`. */
  readonly refills: boolean;
  /** For a sliding limit that admits, the time until `remaining` grows. */
  readonly moreAfterMs?: number;
  /** Set if slots were taken. */
  readonly lease?: string;
  /** For a strict cap, whose `remaining` is an estimate over all regions. */
  readonly regionRemaining?: number;
  /** A global limit denies because this region's share is spent. */
  readonly share: boolean;
  /** Response headers leave it out. */
  readonly hidden: boolean;
}

export interface Decision {
  readonly allowed: boolean;
  /** How long to wait after a denial. It is null if waiting does not help. */
  readonly retryAfterMs: number | null;
  /** How long an admitted request must wait before it goes on. */
  readonly delayMs: number;
  readonly decidedBy?: string;
  /** It is "full" if the node has no room for the request, as after a flood of new keys. */
  readonly reason?: "rule" | "challenge" | "block" | "full";
  readonly warning: boolean;
  /** With `warning`, the highest level of `warn_at` that is reached. */
  readonly warningPercent?: number;
  readonly limits: readonly Limit[];
  readonly node?: string;
  readonly region?: string;
  /** The owner of a counter could not be asked. */
  readonly degraded: boolean;
  /** Why no node decided. If this is set, `allowed` comes from the client's `fail` option. */
  readonly failure?: string;
  /** The client has repeated a recent denial of the same request, without asking a node. */
  readonly remembered: boolean;
  /** A limit has `refund_on`, so `report` may give the cost back. */
  readonly refundable?: true;
}

const BLANK = { delayMs: 0, warning: false, limits: [], degraded: false, remembered: false };

/** Stands for RESOURCE_EXHAUSTED, which end users can cause and which must therefore not fail open. */
export const FULL: Decision = Object.freeze({ ...BLANK, allowed: false, retryAfterMs: 5000, reason: "full" });

export function withoutNode(allowed: boolean, failure: string): Decision {
  return { ...BLANK, allowed, retryAfterMs: allowed ? 0 : 1000, degraded: true, failure };
}

export function readDecision(result: unknown, method = "check"): Decision {
  const fields = map(result);
  const limits = list(fields.limits ?? []).map(readLimit);
  return {
    allowed: flag(fields.allowed),
    retryAfterMs: readWait(fields.retry_after_ms),
    delayMs: integer(fields.delay_ms),
    decidedBy: optional(text, fields.decided_by),
    reason: optional(text, fields.reason) as Decision["reason"],
    warning: fields.warning === true,
    ...(fields.warning_percent !== undefined && { warningPercent: integer(fields.warning_percent) }),
    limits: method === "throttle" ? limits.map((limit) => ({ ...limit, throttle: true })) : limits,
    node: text(fields.node),
    region: text(fields.region),
    degraded: fields.degraded === true,
    remembered: false,
    ...(fields.refundable === true && { refundable: true }),
  };
}

function readLimit(row: unknown): Limit {
  const fields = map(row);
  return {
    name: text(fields.name),
    allowed: flag(fields.allowed),
    mode: text(fields.mode) as Limit["mode"],
    limit: integer(fields.limit),
    remaining: integer(fields.remaining),
    retryAfterMs: readWait(fields.retry_after_ms),
    resetAfterMs: integer(fields.reset_after_ms),
    windowMs: fields.reset_after_ms === -1 ? undefined : optional(integer, fields.window_ms),
    refills: fields.refills === true,
    moreAfterMs: optional(integer, fields.more_after_ms),
    lease: optional(text, fields.lease),
    regionRemaining: optional(integer, fields.region_remaining),
    share: fields.share === true,
    hidden: fields.hidden === true,
  };
}

function readWait(value: unknown): number | null {
  const ms = integer(value);
  return ms < 0 ? null : ms;
}
