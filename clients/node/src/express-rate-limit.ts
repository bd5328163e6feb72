import type { ClientRateLimitInfo, Store } from "express-rate-limit";
import type { Client } from "./client.js";
import { FULL, readDecision } from "./decision.js";
import { hasCode } from "./errors.js";
import { clientOf, type SharedClient } from "./http/middleware.js";
import { toRaw, toValue } from "./http/values.js";
import type { Fields } from "./rpc/shape.js";

/** A store only counts, since express-rate-limit may compute another limit for each request. */
const UNREACHABLE = Number.MAX_SAFE_INTEGER;

export interface StoreOptions extends Omit<SharedClient, "fail"> {
  /** Limiters with the same prefix and window share their counts. Default: "rl:". */
  prefix?: string;
}

/**
 * A store for express-rate-limit, which needs no entry in the limits file. Its windows are aligned to Unix time.
 * In an outage it throws, so that `passOnStoreError` decides.
 */
export class HeadroomStore implements Store {
  readonly prefix: string;
  readonly localKeys = false;
  readonly #client: Client;
  #windowMs = 60_000;

  constructor({ prefix = "rl:", ...options }: StoreOptions = {}) {
    if ("fail" in options) throw new TypeError("in place of fail, give passOnStoreError to express-rate-limit");
    this.prefix = prefix;
    this.#client = clientOf(options);
  }

  init({ windowMs }: { windowMs: number }): void {
    this.#windowMs = Math.ceil(windowMs);
  }

  async increment(key: string): Promise<ClientRateLimitInfo> {
    try {
      return await this.#count(key, { cost: 1 });
    } catch (error) {
      if (!hasCode(error, "RESOURCE_EXHAUSTED")) throw error;
      // Whoever can make up keys can fill a node, so this is a denial and no outage.
      this.#client.session.warn("denying", error);
      return { totalHits: UNREACHABLE, resetTime: new Date(Date.now() + Number(FULL.retryAfterMs)) };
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

  #counter(key: string): Fields {
    const rate = `${UNREACHABLE} per ${this.#windowMs}ms`;
    return { key: toValue(toRaw(this.prefix + key)), rate, algorithm: "fixed_window" };
  }

  async #count(key: string, params: Fields): Promise<ClientRateLimitInfo> {
    const [row] = readDecision(await this.#client.call("throttle", { ...this.#counter(key), ...params })).limits;
    return { totalHits: row.limit - row.remaining, resetTime: new Date(Date.now() + row.resetAfterMs) };
  }
}
