import type { Decision } from "./decision.js";
import type { Fields } from "./rpc/shape.js";

const DENIALS_MAX = 1024;
const KEY_LENGTH_MAX = 2048;
const REMEMBER_MS_MAX = 250;

/** Denials that are repeated without asking, by the rules of "Remembered denials" in docs/internals/clients.md. */
export class Denials {
  readonly #denials = new Map<string, { decision: Decision; heardAt: number; expiresAt: number }>();
  /** When the last denial expires. Afterwards no request is serialized for a look-up. */
  #expiresAt = 0;

  find(params: Fields): Decision | undefined {
    const now = performance.now();
    const denial = now < this.#expiresAt ? this.#denials.get(JSON.stringify(params)) : undefined;
    if (!denial || now >= denial.expiresAt) return undefined;
    const left = (ms: number) => Math.max(0, ms - Math.floor(now - denial.heardAt));
    const { decision } = denial;
    const limits = decision.limits.map((limit) => ({
      ...limit,
      retryAfterMs: limit.retryAfterMs && left(limit.retryAfterMs),
      resetAfterMs: Math.min(limit.resetAfterMs, left(limit.resetAfterMs)), // -1 stays
    }));
    const retryAfterMs = decision.retryAfterMs && left(decision.retryAfterMs);
    return { ...decision, retryAfterMs, limits, remembered: true };
  }

  add(params: Fields, decision: Decision, askedAt: number, rememberMs: number): void {
    const key = JSON.stringify(params);
    if (key.length > KEY_LENGTH_MAX) return;
    if (this.#denials.size >= DENIALS_MAX) this.#denials.clear(); // A flood is back in it with its next request.
    const expiresAt = askedAt + Math.min(rememberMs, REMEMBER_MS_MAX);
    this.#denials.set(key, { decision, heardAt: performance.now(), expiresAt });
    this.#expiresAt = Math.max(this.#expiresAt, expiresAt);
  }
}
