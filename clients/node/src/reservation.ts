import { Admission } from "./admission.js";
import type { Decision } from "./decision.js";
import { hasCode } from "./errors.js";
import type { Attributes, Selection } from "./options.js";
import type { Session } from "./session.js";

export interface ReserveOptions extends Selection {
  /** The attribute from which the limits take their `cost`. Without it, the estimate is the cost of the check. */
  costFrom?: string;
}

function requireAmount(name: string, amount: number): void {
  if (!Number.isSafeInteger(amount) || amount < 0) {
    throw new RangeError(`${name} is a whole number of at least 0, not ${amount}`);
  }
}

/** An estimate that has been charged, and that stays so unless it is settled. */
export class Reservation {
  #isSettled = false;

  private constructor(
    private readonly session: Session,
    private readonly admission: Admission,
    private readonly estimate: number,
    private readonly options: ReserveOptions,
  ) {}

  /** @internal */
  static async open(session: Session, attributes: Attributes, estimate: number, options: ReserveOptions) {
    requireAmount("the estimate", estimate);
    const { costFrom, limits, signal } = options;
    const admission = costFrom
      ? await Admission.check(session, { ...attributes, [costFrom]: estimate }, { limits, signal })
      : await Admission.check(session, attributes, { cost: estimate, limits, signal });
    await admission.proceed(signal);
    return new Reservation(session, admission, estimate, options);
  }

  get decision(): Decision {
    return this.admission.decision;
  }

  /**
   * Charges or refunds the difference to the estimate, and frees the reservation's slots. Only the first call counts.
   * A later one returns false, and so does one that no node has answered.
   */
  async settle(actual: number): Promise<boolean> {
    requireAmount("the actual cost", actual);
    if (this.#isSettled) return false;
    this.#isSettled = true;
    try {
      return actual === this.estimate || this.decision.limits.length === 0 || (await this.#adjust(actual));
    } finally {
      await this.admission.lease.release();
    }
  }

  /** @internal */
  async run<T>(handler: (reservation: Reservation) => T | Promise<T>): Promise<T> {
    let actual = this.estimate;
    this.admission.lease.keep();
    try {
      return await handler(this);
    } catch (error) {
      // An end user who hangs up must not get the work for nothing.
      const wasAborted = this.options.signal?.aborted === true || (error as Error | null)?.name === "AbortError";
      if (!wasAborted) actual = 0;
      throw error;
    } finally {
      await this.session.quietly("settle a reservation", this.settle(actual));
    }
  }

  async #adjust(actual: number): Promise<boolean> {
    const { attributes, limits } = this.admission.params;
    const cost = Math.abs(actual - this.estimate);
    const params = { attributes, limits, cost, settle: true, cost_from: this.options.costFrom };
    if (actual < this.estimate) {
      const age_ms = Math.floor(performance.now() - this.admission.answeredAt);
      return (await this.session.adjust("refund", { ...params, age_ms })) !== undefined;
    }
    try {
      return (await this.session.adjust("charge", params)) !== undefined;
    } catch (error) {
      // A strict cap cannot go into debt, but the limits beside it still get their charge.
      const others = this.decision.limits.filter((limit) => limit.regionRemaining === undefined);
      if (hasCode(error, "INVALID_ARGUMENT") && others.length > 0 && others.length < this.decision.limits.length) {
        const charge = this.session.call("charge", { ...params, limits: others.map((limit) => limit.name) });
        await this.session.quietly("settle a reservation", charge);
      }
      throw error;
    }
  }
}
