import { inspect } from "node:util";
import { Admission } from "./admission.js";
import type { Decision } from "./decision.js";
import { hasCode } from "./errors.js";
import type { Attributes, Selection } from "./options.js";
import type { Fields } from "./rpc/shape.js";
import type { Session } from "./session.js";

/** An amount for each attribute from which limits take their cost. */
export type Amounts = Readonly<Record<string, number>>;

export interface ReserveOptions extends Selection {
  /** The attribute from which the limits take their `cost`. Without it, the estimate is the cost of the check. */
  costFrom?: string;
}

function requireAmount(name: string, amount: unknown): number {
  if (typeof amount === "number" && Number.isSafeInteger(amount) && amount >= 0) return amount;
  throw new RangeError(`${name} is a whole number of at least 0, not ${inspect(amount)}`);
}

function requireAmounts(name: string, amounts: unknown): Amounts {
  const isObject = Object.prototype.toString.call(amounts) === "[object Object]";
  const entries = isObject ? Object.entries(amounts as Fields) : [];
  if (entries.length === 0) throw new TypeError(`${name} is an object such as { input: 100 }, not ${inspect(amounts)}`);
  return Object.fromEntries(entries.map(([key, amount]) => [key, requireAmount(`${name} of ${key}`, amount)]));
}

/** How the actual cost differs from the estimate, and the parameters that tell a node so. */
interface Difference {
  rose: boolean;
  fell: boolean;
  params: Fields;
}

function differenceOfOne(estimate: number, actual: number, cost_from: string | undefined): Difference {
  const params = { cost: Math.abs(actual - estimate), settle: true, cost_from };
  return { rose: actual > estimate, fell: actual < estimate, params };
}

function differenceOfMany(estimate: Amounts, actual: Amounts): Difference {
  const unknown = Object.keys(actual).find((name) => !Object.hasOwn(estimate, name));
  if (unknown !== undefined) throw new TypeError(`the estimate has no amount of ${unknown}`);
  const names = Object.keys(actual).filter((name) => actual[name] !== estimate[name]);
  // Older nodes know only this form.
  if (names.length === 1) return differenceOfOne(estimate[names[0]], actual[names[0]], names[0]);
  const rose = names.some((name) => actual[name] > estimate[name]);
  return { rose, fell: names.some((name) => actual[name] < estimate[name]), params: { actual } };
}

/** An estimate that has been charged, and that stays so unless it is settled or cancelled. */
export class Reservation {
  #isSettled = false;

  private constructor(
    private readonly session: Session,
    private readonly admission: Admission,
    private readonly estimate: number | Amounts,
    private readonly costFrom: string | undefined,
  ) {}

  /** @internal */
  static async open(session: Session, attributes: Attributes, given: number | Amounts, options: ReserveOptions) {
    const { costFrom, limits, signal } = options;
    const estimate = (typeof given === "object" ? requireAmounts : requireAmount)("the estimate", given);
    if (costFrom && typeof estimate === "object") throw new TypeError("costFrom is for an estimate that is a number");
    const amounts = typeof estimate === "object" ? estimate : costFrom && { [costFrom]: estimate };
    const admission = amounts
      ? await Admission.check(session, { ...attributes, ...amounts }, { limits, signal })
      : await Admission.check(session, attributes, { cost: estimate as number, limits, signal });
    await admission.proceed(signal);
    return new Reservation(session, admission, estimate, costFrom);
  }

  get decision(): Decision {
    return this.admission.decision;
  }

  /**
   * Charges or refunds the difference to the estimate, and frees the reservation's slots. An amount that is left out
   * keeps its estimate. Only the first call counts. A later one returns false, as does one that no node has answered.
   */
  async settle(actual: number | Amounts): Promise<boolean> {
    const difference =
      typeof this.estimate === "number"
        ? differenceOfOne(this.estimate, requireAmount("the actual cost", actual), this.costFrom)
        : differenceOfMany(this.estimate, requireAmounts("the actual cost", actual));
    if (this.#isSettled) return false;
    this.#isSettled = true;
    try {
      return this.decision.limits.length === 0 || (await this.#adjust(difference));
    } finally {
      await this.admission.lease.release();
    }
  }

  /** Settles with a cost of 0, for work that was not done. */
  cancel(): Promise<boolean> {
    if (typeof this.estimate === "number") return this.settle(0);
    return this.settle(Object.fromEntries(Object.keys(this.estimate).map((name) => [name, 0])));
  }

  /** @internal */
  async run<T>(handler: (reservation: Reservation) => T | Promise<T>): Promise<T> {
    this.admission.lease.keep();
    try {
      return await handler(this);
    } finally {
      // An error does not mean that no work was done: an end user can cause one by hanging up near the end.
      await this.settle(this.estimate);
    }
  }

  /** A node adjusts each limit once, by its net difference, in the call of that direction. */
  async #adjust({ rose, fell, params: difference }: Difference): Promise<boolean> {
    const { attributes, limits } = this.admission.params;
    const params = { attributes, limits, ...difference };
    let isDone = true;
    try {
      if (rose) isDone = await this.#charge(params);
    } finally {
      const age_ms = Math.floor(performance.now() - this.admission.answeredAt);
      if (fell && !(await this.session.adjust("refund", { ...params, age_ms }))) isDone = false;
    }
    return isDone;
  }

  async #charge(params: Fields): Promise<boolean> {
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
