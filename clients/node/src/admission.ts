/** Checks that end when the caller may go ahead, and that give their units back if it is aborted before. */

import { inspect } from "node:util";
import type { Decision } from "./decision.js";
import { DeniedError, hasCode } from "./errors.js";
import { Lease } from "./lease.js";
import { type Attributes, type CheckOptions, checkParams, type CostOptions } from "./options.js";
import type { Fields } from "./rpc/shape.js";
import type { Session } from "./session.js";
import { abortable, sleep } from "./time.js";

const WAIT_MS_MAX = 2 ** 32 - 1;
const PAUSE_MS_MIN = 10;
/** Slots can be freed at any moment, whatever their `retryAfterMs`. */
const SLOTS_PAUSE_MS = 100;

/** A check and its answer. */
export class Admission {
  readonly answeredAt = performance.now();
  readonly lease: Lease;

  constructor(
    private readonly session: Session,
    readonly params: Fields,
    readonly decision: Decision,
  ) {
    this.lease = new Lease(session, decision);
  }

  /** The hook is not told of an error that the caller `expects`. */
  static check(
    session: Session,
    attributes: Attributes,
    options: CheckOptions,
    expects?: (error: unknown) => boolean,
  ): Promise<Admission> {
    const params = checkParams(attributes, options);
    const ask = () => session.ask("check", params);
    return abortable(
      options.signal,
      async () => new Admission(session, params, (await session.observe("check", params, ask, expects)).decision),
      (unwanted) => unwanted.giveBack(),
    );
  }

  /** Waits out the delay, or throws a DeniedError. */
  async proceed(signal: AbortSignal | undefined): Promise<void> {
    if (!this.decision.allowed) throw new DeniedError(this.decision);
    try {
      await sleep(this.decision.delayMs, signal);
    } catch (reason) {
      await this.giveBack();
      throw reason;
    }
  }

  async giveBack(): Promise<void> {
    if (!this.decision.allowed) return;
    const spent = this.decision.limits.filter((limit) => !limit.lease);
    const refund = async (refills: boolean, timing: Fields) => {
      const limits = spent.filter((limit) => limit.refills === refills).map((limit) => limit.name);
      const { attributes, cost = 1 } = this.params;
      if (limits.length > 0) await this.session.call("refund", { attributes, cost, limits, ...timing });
    };
    const ageMs = performance.now() - this.answeredAt;
    // With an age, a bucket's refill would swallow the refund of a call that has not had its turn. What is left of the
    // delay tells the bucket which turn that is: it takes back only one that nobody is booked behind.
    const refunds = [
      refund(true, { delay_left_ms: Math.max(0, Math.ceil(this.decision.delayMs - ageMs)) }),
      refund(false, { age_ms: Math.floor(ageMs) }),
    ];
    await Promise.all([this.lease.release(), this.session.cleanUp("give units back", Promise.all(refunds))]);
  }
}

export async function wait(
  session: Session,
  attributes: Attributes,
  timeoutMs: number,
  { cost, limits, signal }: CostOptions,
): Promise<Decision> {
  if (typeof timeoutMs !== "number" || !(timeoutMs >= 0)) {
    throw new RangeError(`timeoutMs is a number of at least 0, not ${inspect(timeoutMs)}`);
  }
  const deadline = performance.now() + timeoutMs;
  const left = () => Math.min(Math.max(Math.floor(deadline - performance.now()), 0), WAIT_MS_MAX);
  let bound: "maxWaitMs" | "maxDelayMs" = "maxWaitMs";
  const refusesBound = (error: unknown) => bound === "maxWaitMs" && hasCode(error, "INVALID_ARGUMENT");
  for (;;) {
    const leftMs = left();
    let admission: Admission;
    try {
      admission = await Admission.check(session, attributes, { cost, limits, signal, [bound]: leftMs }, refusesBound);
    } catch (error) {
      if (!refusesBound(error)) throw error;
      bound = "maxDelayMs"; // A bucket that is a strict cap books no turns.
      continue;
    }
    let { decision } = admission;
    if (decision.allowed && decision.delayMs > leftMs) {
      await admission.giveBack(); // An older node has ignored the bound.
      throw new DeniedError({ ...decision, allowed: false, retryAfterMs: decision.delayMs, delayMs: 0, limits: [] });
    }
    if (decision.allowed) {
      await admission.proceed(signal);
      return decision;
    }
    if (denying(decision).some((limit) => limit.refills)) {
      // A bucket has told when its delay is short enough, but the deadline comes nearer at the same pace.
      const params = checkParams(attributes, { cost, limits, peek: true, maxDelayMs: 0 });
      const { decision: peek } = await abortable(signal, () => session.ask("check", params));
      if (!peek.allowed && !peek.failure) decision = peek;
    }
    const pauseMs = pauseAfter(decision);
    if (pauseMs > left()) throw new DeniedError(decision);
    await sleep(pauseMs, signal);
  }
}

function denying(decision: Decision) {
  return decision.limits.filter((limit) => !limit.allowed && limit.mode === "enforce");
}

function pauseAfter(denial: Decision): number {
  if (denial.retryAfterMs === null) return Infinity;
  const limits = denying(denial);
  const lacksOnlySlots = limits.length > 0 && limits.every((limit) => !limit.windowMs && limit.resetAfterMs >= 0);
  return Math.max(Math.min(denial.retryAfterMs, lacksOnlySlots ? SLOTS_PAUSE_MS : Infinity), PAUSE_MS_MIN);
}
