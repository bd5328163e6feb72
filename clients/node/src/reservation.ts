import { inspect } from "node:util";
import { Admission } from "./admission.js";
import type { Decision } from "./decision.js";
import { hasCode, HeadroomError } from "./errors.js";
import type { Attributes, Selection } from "./options.js";
import type { Fields } from "./rpc/shape.js";
import { unknownKey } from "./rpc/wire.js";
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
  /** The actual amounts, if attributes have changed. */
  actual?: Amounts;
}

function differenceOfOne(estimate: number, actual: number, cost_from: string | undefined): Difference {
  const params = { cost: Math.abs(actual - estimate), settle: true, cost_from };
  const amounts = cost_from && actual !== estimate ? { [cost_from]: actual } : undefined;
  return { rose: actual > estimate, fell: actual < estimate, params, actual: amounts };
}

function differenceOfMany(estimate: Amounts, actual: Amounts): Difference {
  const unknown = Object.keys(actual).find((name) => !Object.hasOwn(estimate, name));
  if (unknown !== undefined) throw new TypeError(`the estimate has no amount of ${unknown}`);
  const names = Object.keys(actual).filter((name) => actual[name] !== estimate[name]);
  // Older nodes know only this form.
  if (names.length === 1) return differenceOfOne(estimate[names[0]], actual[names[0]], names[0]);
  const rose = names.some((name) => actual[name] > estimate[name]);
  const fell = names.some((name) => actual[name] < estimate[name]);
  return { rose, fell, params: { actual }, actual: names.length > 0 ? actual : undefined };
}

function isNothing(estimate: number | Amounts, actual: number | Amounts): boolean {
  return typeof actual === "number" ? actual === 0 : !Object.values({ ...(estimate as Amounts), ...actual }).some(Boolean);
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
   * If the reservation has failed open, it books nothing and returns false.
   */
  async settle(actual: number | Amounts): Promise<boolean> {
    const difference =
      typeof this.estimate === "number"
        ? differenceOfOne(this.estimate, requireAmount("the actual cost", actual), this.costFrom)
        : differenceOfMany(this.estimate, requireAmounts("the actual cost", actual));
    if (this.#isSettled) return false;
    this.#isSettled = true;
    try {
      if (this.decision.failure) return isNothing(this.estimate, actual);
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

  /** The node adjusts each limit in one of the two calls. Attributes can change a price, so they need both. */
  async #adjust({ rose, fell, params, actual }: Difference): Promise<boolean> {
    const { attributes, limits } = this.admission.params;
    const send = async (hasMoved: boolean, call: (params: Fields) => Promise<boolean>) => {
      if (hasMoved) return call({ attributes, limits, ...params });
      return !actual || call({ attributes, limits, actual }).catch((error: unknown) => {
        if (error instanceof HeadroomError && unknownKey(error) === "actual") return true;
        throw error;
      });
    };
    let isDone: boolean;
    try {
      isDone = await send(rose, (all) => this.#charge(all));
    } finally {
      if (!(await send(fell, (all) => this.#refund(all)))) isDone = false;
    }
    return isDone;
  }

  async #refund(params: Fields): Promise<boolean> {
    const age_ms = Math.floor(performance.now() - this.admission.answeredAt);
    return (await this.session.adjust("refund", { ...params, age_ms })) !== undefined;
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
