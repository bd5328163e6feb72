/**
 * Early answers: those that the application gives before the request's check, as when authentication refuses it.
 *
 * Such an answer cannot wait for a node. So a peek is made before the check is deferred, its verdict is applied to an
 * early answer at once, and the request is charged afterwards. A peek does not know of the early answers that are given
 * after it, so they are counted here. That bounds simultaneous guesses for each address and process.
 */

import type { IncomingMessage, ServerResponse } from "node:http";
import type { Decision, Limit } from "../decision.js";
import { onEnd } from "./ending.js";

const RETRY_AFTER_MS = 1000;
const DENIALS_MAX = 4096;

interface Tally {
  /** The open requests and the charges under way. The tally is dropped at 0. */
  users: number;
  /** The units of the early answers that were let through. */
  units: number;
  /** Resolves when the charges that have begun are over. */
  charged: Promise<unknown>;
}

/** One request's view of its address's early answers. */
export interface Account {
  /** A peek that is made after this has resolved knows of all earlier answers. */
  charged: Promise<unknown>;
  /** The units of the answers that such a peek may not know of. */
  unitsSince(): number;
  /** Counts an early answer, whose charge is under way. */
  add(units: number, charge: Promise<void>): void;
}

export class EarlyAnswers {
  readonly #byAddress = new Map<unknown, Tally>();
  /** The limits that have denied an address's latest early answer, when that was checked with all its attributes. */
  readonly #denials = new Set<string>();

  noteCheck(ip: unknown, { allowed, decidedBy, limits }: Decision): void {
    if (allowed) {
      for (const { name } of limits) this.#denials.delete(denialOf(ip, name));
      return;
    }
    if (this.#denials.size >= DENIALS_MAX) this.#denials.clear(); // That costs each address one more early answer.
    this.#denials.add(denialOf(ip, decidedBy));
  }

  wasDenied(ip: unknown, limit: string | undefined): boolean {
    return this.#denials.has(denialOf(ip, limit));
  }

  open(ip: unknown, message: IncomingMessage, response: ServerResponse): Account {
    const tally = this.#byAddress.get(ip) ?? { users: 0, units: 0, charged: Promise.resolve() };
    const leave = () => {
      tally.users--;
      if (tally.users === 0 && this.#byAddress.get(ip) === tally) this.#byAddress.delete(ip);
    };
    this.#byAddress.set(ip, tally);
    tally.users++;
    onEnd(message, response, leave);
    const unitsBefore = tally.units;
    return {
      charged: tally.charged,
      unitsSince: () => tally.units - unitsBefore,
      add(units, charge) {
        tally.users++;
        tally.units += units;
        tally.charged = Promise.all([tally.charged, charge]).then(leave);
      },
    };
  }
}

function denialOf(ip: unknown, limit: string | undefined): string {
  return `${String(ip)} ${limit ?? ""}`;
}

/** What a check of this cost would decide, if other requests have spent so many units since the peek. */
export function afterSpending(peek: Decision, cost: number, spent: number): Decision {
  if (!peek.allowed) return peek;
  const isShort = (limit: Limit) => limit.mode === "enforce" && spent > 0 && limit.remaining < spent + cost;
  const short = peek.limits.find(isShort);
  const limits = peek.limits.map((limit) => ({
    ...limit,
    remaining: Math.max(0, limit.remaining - spent - (short ? 0 : cost)),
    ...(isShort(limit) && { allowed: false, retryAfterMs: RETRY_AFTER_MS }),
  }));
  if (!short) return { ...peek, limits };
  return { ...peek, allowed: false, decidedBy: short.name, retryAfterMs: RETRY_AFTER_MS, limits };
}

export function isRefusalOfAuthentication(status: number): boolean {
  return status === 401 || status === 403;
}

/** True if the answer shows that the application has done what was asked. Middleware for CORS answers preflights. */
export function isServed(message: IncomingMessage, status: number): boolean {
  return (status < 300 || status === 304) && !isPreflight(message);
}

export function isPreflight({ method, headers }: IncomingMessage): boolean {
  return method === "OPTIONS" && headers["access-control-request-method"] !== undefined;
}
