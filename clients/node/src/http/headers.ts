import type { Decision, Limit } from "../decision.js";

const POLICIES_MAX = 8;
/** RFC 9651, 3.3.1 */
const FIELD_INTEGER_MAX = 999_999_999_999_999;

/** `RateLimit-Policy`, `RateLimit` and `Retry-After`, as forward auth sends them; on request also `X-RateLimit-*`. */
export function responseHeaders(decision: Decision, { xRateLimitHeaders = false } = {}): Record<string, string> {
  const shown = decision.limits.filter((limit) => limit.mode === "enforce" && !limit.hidden);
  const limits = shown.sort(tightestFirst).slice(0, POLICIES_MAX);
  const headers: Record<string, string> = {};
  if (limits.length > 0) {
    headers["RateLimit-Policy"] = limits.map(policy).join(", ");
    headers.RateLimit = limits.map(state).join(", ");
  }
  if (limits.length > 0 && xRateLimitHeaders) {
    headers["X-RateLimit-Limit"] = String(limits[0].limit);
    headers["X-RateLimit-Remaining"] = String(limits[0].remaining);
    if (hasReset(limits[0])) headers["X-RateLimit-Reset"] = String(reset(limits[0]));
  }
  if (!decision.allowed && decision.retryAfterMs) headers["Retry-After"] = String(seconds(decision.retryAfterMs));
  return headers;
}

function seconds(ms: number): number {
  return Math.ceil(ms / 1000);
}

/** For a limit that denies, when a retry fits, so that it agrees with Retry-After. */
function reset(limit: Limit): number {
  return Math.max(0, seconds(!limit.allowed && limit.retryAfterMs ? limit.retryAfterMs : limit.resetAfterMs));
}

/** False for a quota per lifetime, unless it denies for a while only. Its headers then name no time. */
function hasReset(limit: Limit): boolean {
  return limit.resetAfterMs >= 0 || reset(limit) > 0;
}

/** The `t` of draft-ietf-httpapi-ratelimit-headers. Buckets and sliding limits gain a unit before they are whole. */
function moreIn(row: Limit): number {
  const { allowed, refills, windowMs, remaining, limit, resetAfterMs, moreAfterMs } = row;
  if (allowed && moreAfterMs && moreAfterMs > 0) return seconds(moreAfterMs);
  if (!(allowed && refills && windowMs && resetAfterMs && remaining < limit && limit > 0)) return reset(row);
  const laterMs = Number((BigInt(limit - remaining - 1) * BigInt(windowMs)) / BigInt(limit));
  return seconds(Math.max(1, resetAfterMs - laterMs));
}

function tightestFirst(a: Limit, b: Limit): number {
  if (a.allowed !== b.allowed) return a.allowed ? 1 : -1;
  if (a.allowed) return a.remaining - b.remaining;
  return Number(hasReset(a)) - Number(hasReset(b)) || reset(b) - reset(a);
}

function policy({ name, limit, windowMs, throttle, resetAfterMs }: Limit): string {
  const quota = `"${name}";q=${Math.min(limit, FIELD_INTEGER_MAX)}`; // No name needs an escape.
  if (resetAfterMs < 0) return quota;
  if (windowMs) return `${quota};w=${seconds(windowMs)}`;
  return throttle ? quota : `${quota};qu="concurrent-requests"`;
}

function state(limit: Limit): string {
  const left = `"${limit.name}";r=${Math.min(limit.remaining, FIELD_INTEGER_MAX)}`;
  return hasReset(limit) ? `${left};t=${moreIn(limit)}` : left;
}
