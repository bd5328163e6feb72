/** The answers of forward auth to a request that may not pass, as RFC 9457 problems. */

import { STATUS_CODES } from "node:http";
import type { Decision } from "../decision.js";
import type { HeadroomError } from "../errors.js";

export interface Refusal {
  status: number;
  headers: Record<string, string>;
  body: Buffer;
}

/** Plain text, because it stands for the answer of a stricter HTTP parser. */
export const MALFORMED: Refusal = {
  status: 400,
  headers: { "Content-Type": "text/plain" },
  body: Buffer.from("400 Bad Request: the target is malformed\n"),
};

export function badRequest({ message, code }: HeadroomError): Refusal {
  return problem(400, {}, { detail: message, code });
}

export function denial(decision: Decision, headers: Record<string, string>): Refusal {
  const { failure, reason, decidedBy = "", retryAfterMs } = decision;
  if (failure) {
    // The cause names the nodes, so it goes to the log only.
    return problem(503, { "Retry-After": "1" }, { detail: "the rate limiter cannot decide now", code: "UNAVAILABLE" });
  }
  const cause = `${reason === "rule" ? "denied by the rule" : "over the limit"} ${decidedBy}`;
  const detail = reason === "full" ? "the rate limiter has no room for this request" : cause;
  const members = { detail, decided_by: decidedBy, reason, retry_after_ms: retryAfterMs ?? -1 };
  return problem(reason === "rule" ? 403 : 429, headers, members);
}

function problem(status: number, headers: Record<string, string>, members: object): Refusal {
  const json = JSON.stringify({ type: "about:blank", title: STATUS_CODES[status], status, ...members });
  const body = Buffer.from(`${json}\n`); // To a text, Fastify would add a charset.
  return { status, headers: { ...headers, "Content-Type": "application/problem+json" }, body };
}
