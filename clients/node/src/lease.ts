import type { Decision } from "./decision.js";
import { flag, integer, map } from "./rpc/shape.js";
import type { Session } from "./session.js";
import { TIMER_MS_MAX } from "./time.js";

const INTERVAL_MS_MIN = 10;
const FIRST_TTL_MS_MAX = 3000;

interface Slots {
  expiresAt: number;
  timer?: NodeJS.Timeout;
}

/** An admitted request, with the concurrency slots that it holds, if any. */
export class Lease {
  readonly decision: Decision;
  readonly #session: Session;
  readonly #held = new Map<string, Slots>();
  #wasLost = false;
  #released: Promise<void> | undefined;

  /** @internal */
  constructor(session: Session, decision: Decision) {
    this.#session = session;
    this.decision = decision;
    for (const { lease, resetAfterMs } of decision.limits) {
      if (lease) this.#held.set(lease, { expiresAt: performance.now() + resetAfterMs });
    }
  }

  /** Slots have expired or were taken away, so that others may have them. */
  get lost(): boolean {
    return this.#wasLost || [...this.#held.values()].some(({ expiresAt }) => performance.now() >= expiresAt);
  }

  /** Frees the slots, once. It never rejects: slots that it cannot free expire by themselves. */
  release(): Promise<void> {
    return (this.#released ??= this.#release());
  }

  /** @internal Renews the slots until they are released. */
  keep(): this {
    // A limit resets when its last lease expires. That is this one, unless the ttl was lowered just before, so the
    // first renewal comes early and learns the ttl.
    for (const [lease, slots] of this.#held) {
      this.#schedule(lease, slots, Math.min(slots.expiresAt - performance.now(), FIRST_TTL_MS_MAX));
    }
    return this;
  }

  #schedule(lease: string, slots: Slots, ttlMs: number): void {
    const intervalMs = Math.min(Math.max(ttlMs / 3, INTERVAL_MS_MIN), TIMER_MS_MAX);
    clearTimeout(slots.timer);
    slots.timer = setTimeout(() => void this.#renew(lease, slots, ttlMs), intervalMs).unref();
  }

  async #renew(lease: string, slots: Slots, lastTtlMs: number): Promise<void> {
    const askedAt = performance.now();
    const renewal = this.#session.call("renew", { lease }).then(map);
    const ttlMs = await this.#session.quietly(
      "renew a lease",
      renewal.then((result) => (flag(result.renewed) ? integer(result.ttl_ms) : null)),
    );
    if (this.#released) return;
    if (ttlMs) slots.expiresAt = askedAt + ttlMs;
    if (ttlMs === null) this.#wasLost = true;
    else this.#schedule(lease, slots, ttlMs ?? lastTtlMs);
  }

  async #release(): Promise<void> {
    this.#wasLost = this.lost;
    const releases = [...this.#held].map(([lease, { timer }]) => {
      clearTimeout(timer);
      return this.#session.call("release", { lease });
    });
    this.#held.clear();
    if (releases.length > 0) await this.#session.cleanUp("release a lease", Promise.all(releases));
  }
}
