import type { ClientRateLimitInfo, Store } from "express-rate-limit";
import type { Client } from "./client.js";
import { FULL, readDecision } from "./decision.js";
import { hasCode } from "./errors.js";
import { clientOf, type SharedClient } from "./http/middleware.js";
import { toRaw, toValue } from "./http/values.js";
import type { Fields } from "./rpc/shape.js";

/** A regional store only counts, since express-rate-limit may compute another limit for each request. */
const UNREACHABLE = Number.MAX_SAFE_INTEGER;

export interface StoreOptions extends Omit<SharedClient, "fail"> {
  /** Limiters with the same prefix, window and `starts` share their counts. Default: "rl:". */
  prefix?: string;
  /** "first_use" starts a key's window with its first hit, as MemoryStore does. Default: "clock", Unix time. */
  starts?: "clock" | "first_use";
  /** "global" counts over all regions. It needs `cap: "loose"`, and a limiter whose `limit` is a number. */
  scope?: "region" | "global";
  cap?: "loose";
  /** What each side of a network split may use of a global limit. Default: "share". */
  onPartition?: "share" | "observed" | "whole";
}

/**
 * A store for express-rate-limit, which needs no entry in the limits file.
 * In an outage it throws, so that `passOnStoreError` decides.
 */
export class HeadroomStore implements Store {
  readonly prefix: string;
  readonly localKeys = false;
  readonly #client: Client;
  /** The parameters of a global counter. */
  readonly #global: Fields | undefined;
  /** Absent for windows by the clock, since older nodes refuse the parameter. */
  readonly #starts: Fields | undefined;
  #windowMs = 60_000;
  #limit: unknown;

  constructor({ prefix = "rl:", starts, scope = "region", cap, onPartition, ...options }: StoreOptions = {}) {
    if ("fail" in options) throw new TypeError("in place of fail, give passOnStoreError to express-rate-limit");
    if (!["region", "global"].includes(scope)) throw new TypeError(`scope is "region" or "global", not "${scope}"`);
    if (scope === "global" ? cap !== "loose" : (cap ?? onPartition)) {
      throw new TypeError('a store that counts over all regions has both scope: "global" and cap: "loose"');
    }
    if (onPartition && !["share", "observed", "whole"].includes(onPartition)) {
      throw new TypeError(`onPartition is "share", "observed" or "whole", not "${onPartition}"`);
    }
    if (starts !== undefined && !["clock", "first_use"].includes(starts)) {
      throw new TypeError(`starts is "clock" or "first_use", not "${starts}"`);
    }
    if (starts === "first_use" && scope === "global") {
      throw new TypeError("a global store cannot start at first use: each region would open a window of its own");
    }
    this.prefix = prefix;
    this.#starts = starts === "first_use" ? { starts } : undefined;
    // express-rate-limit takes back denied hits too, so they must have been counted.
    this.#global = cap && { scope, cap, on_partition: onPartition, count_denied: true };
    this.#client = clientOf(options);
  }

  init({ windowMs, limit }: { windowMs: number; limit?: unknown }): void {
    this.#windowMs = Math.ceil(windowMs);
    this.#limit = limit;
    this.#amount();
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    try {
      return await this.#count(key, { cost: 1 });
    } catch (error) {
      if (!hasCode(error, "RESOURCE_EXHAUSTED")) throw error;
      // Whoever can make up keys can fill a node, so this is a denial and no outage.
      this.#client.session.warn("denying", error);
      return hits(UNREACHABLE, Number(FULL.retryAfterMs));
    }
  }

  async get(key: string): Promise<ClientRateLimitInfo | undefined> {
    const info = await this.#count(key, { cost: 0, peek: true });
    return info.totalHits > 0 ? info : undefined;
  }

  /** It never rejects, because express-rate-limit 7 leaves that unhandled. */
  async decrement(key: string): Promise<void> {
    const refund = this.#client.call("refund", { ...this.#counter(key), cost: 1 });
    await this.#client.session.quietly("take back a hit", refund);
  }

  async resetKey(key: string): Promise<void> {
    await this.#client.call("reset", { key: this.#counter(key).key });
  }

  shutdown(): Promise<void> {
    return this.#client.close();
  }

  /** Regions tell each other of hits as the limit comes near, so a global counter must have the real one. */
  #amount(): number {
    if (!this.#global) return UNREACHABLE;
    if (typeof this.#limit === "number") return Math.min(Math.floor(this.#limit), UNREACHABLE);
    throw new TypeError("a global store needs a limit that is a number: make a limiter for each amount");
  }

  #counter(key: string): Fields {
    const rate = `${this.#amount()} per ${this.#windowMs}ms`;
    const rule = { rate, algorithm: "fixed_window", ...this.#starts, ...this.#global };
    return { key: toValue(toRaw(this.prefix + key)), ...rule };
  }

  async #count(key: string, params: Fields): Promise<ClientRateLimitInfo> {
    const [row] = readDecision(await this.#client.call("throttle", { ...this.#counter(key), ...params })).limits;
    // A node does not tell by how much a limit is exceeded.
    if (!row.allowed) return hits(this.#amount() + 1, row.retryAfterMs ?? row.resetAfterMs);
    return hits(row.limit - row.remaining, row.resetAfterMs);
  }
}

function hits(totalHits: number, resetAfterMs: number): ClientRateLimitInfo {
  return { totalHits, resetTime: new Date(Date.now() + resetAfterMs) };
}
