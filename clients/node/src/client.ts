import { Admission, wait } from "./admission.js";
import type { Decision } from "./decision.js";
import { hasCode } from "./errors.js";
import { Lease } from "./lease.js";
import { checkParams, presentAttributes, selectionParams, wholeMs } from "./options.js";
import type {
  Abortable, Attributes, ChargeOptions, CheckOptions, ClientOptions, CostOptions, RefundOptions, Selection,
  ThrottleOptions,
} from "./options.js";
import { type Override, readOverride, readUsage, type Usage } from "./plans.js";
import { type Amounts, Reservation, type ReserveOptions } from "./reservation.js";
import { type Fields, list, map } from "./rpc/shape.js";
import { Session } from "./session.js";
import { abortable } from "./time.js";

/** One request of `checkMany`. */
export type Check = Omit<CheckOptions, "signal"> & { attributes: Attributes };

/**
 * A client for the nodes of one region. Make one and keep it. It connects on first use.
 *
 * The methods that return a boolean return false if there was nothing to change, or no node answered.
 */
export class Client {
  /** @internal */
  readonly session: Session;

  constructor(options: ClientOptions = {}) {
    this.session = new Session(options);
  }

  /** Decides a request, and charges it if it is admitted. The caller waits out `delayMs` and releases the leases. */
  async check(attributes: Attributes, options: CheckOptions = {}): Promise<Decision> {
    const decide = () => this.session.decide("check", checkParams(attributes, options));
    return abortable(options.signal, decide, (unwanted) => new Lease(this.session, unwanted).release());
  }

  /** Decides up to 1,000 requests in one round trip. If one is malformed, none is charged. */
  async checkMany(checks: readonly Check[], { signal }: Abortable = {}): Promise<Decision[]> {
    return abortable(
      signal,
      () => this.session.decideMany(checks.map((check) => checkParams(check.attributes, check))),
      (unwanted) => Promise.all(unwanted.map((decision) => new Lease(this.session, decision).release())),
    );
  }

  /** Decides by a rate such as "10/m", which needs no configured limit. */
  async throttle(key: string, rate: string, options: ThrottleOptions = {}): Promise<Decision> {
    const { cost, burst, algorithm, starts, peek, id, maxWaitMs, signal } = options;
    const rule = { rate, burst, algorithm, starts };
    const params = { key, ...rule, cost, peek, id, max_wait_ms: wholeMs(maxWaitMs), ...options.params };
    return abortable(signal, () => this.session.decide("throttle", params));
  }

  /**
   * Returns when the call may go ahead, or throws a DeniedError as soon as that cannot be within `timeoutMs`.
   * An abort gives the units back.
   */
  wait(attributes: Attributes, timeoutMs: number, options: CostOptions = {}): Promise<Decision> {
    return wait(this.session, attributes, timeoutMs, options);
  }

  /** Checks a request and waits out its delay, or throws a DeniedError. Its slots are renewed until `release`. */
  async lease(attributes: Attributes, options: CostOptions = {}): Promise<Lease> {
    const admission = await Admission.check(this.session, attributes, options);
    const lease = admission.lease.keep();
    await admission.proceed(options.signal);
    return lease;
  }

  /**
   * Charges an estimate, such as of an LLM's tokens, or throws a DeniedError. `settle` corrects it after the work.
   * For limits with prices, it is an amount for each attribute: `{ input: 100, output: 500 }`.
   */
  reserve(attributes: Attributes, estimate: number | Amounts, options: ReserveOptions = {}): Promise<Reservation> {
    return Reservation.open(this.session, attributes, estimate, options);
  }

  /**
   * Runs `handler` with a reservation, and renews its slots meanwhile. The estimate stands unless the handler settles
   * or cancels, also if it throws.
   */
  async withReservation<T>(
    attributes: Attributes,
    estimate: number | Amounts,
    handler: (reservation: Reservation) => T | Promise<T>,
    options: ReserveOptions = {},
  ): Promise<T> {
    return (await this.reserve(attributes, estimate, options)).run(handler);
  }

  /** Books a cost that is known only after the work, into debt if need be. */
  async charge(attributes: Attributes, options: ChargeOptions = {}): Promise<boolean> {
    const params = { ...selectionParams(attributes, options), cost: options.cost, id: options.id };
    return this.#adjust("charge", "charged", params, options);
  }

  /** Gives a cost back. */
  async refund(attributes: Attributes, options: RefundOptions = {}): Promise<boolean> {
    const { cost = 1, ageMs, id } = options;
    const params = { ...selectionParams(attributes, options), cost, age_ms: wholeMs(ageMs), id };
    return this.#adjust("refund", "refunded", params, options);
  }

  /** Clears one key's counters, leases and penalties in these limits. */
  async reset(attributes: Attributes, options: Selection & { limits: readonly string[] }): Promise<boolean> {
    return this.#adjust("reset", "reset", selectionParams(attributes, options), options);
  }

  /** Tells breakers and penalties how a request ended. */
  async report(attributes: Attributes, status: number | "timeout", options: Abortable = {}): Promise<boolean> {
    return this.#adjust("report", "reported", { ...selectionParams(attributes, {}), status }, options);
  }

  /** Extends a lease that `check` has returned. */
  renew(lease: string, options: Abortable = {}): Promise<boolean> {
    return this.#adjust("renew", "renewed", { lease }, options);
  }

  /** Frees the slots of a lease that `check` has returned. */
  release(lease: string, options: Abortable = {}): Promise<boolean> {
    return this.#adjust("release", "released", { lease }, options);
  }

  /** Any method of the protocol. It and the methods below throw every error, whatever `fail` says. */
  call(method: string, params: Fields = {}, { signal }: Abortable = {}): Promise<unknown> {
    return abortable(signal, () => this.session.call(method, params));
  }

  /** What a key has used of each limit. */
  async usage(attributes: Attributes, options: Selection = {}): Promise<Usage[]> {
    return list(map(await this.call("usage", selectionParams(attributes, options), options)).limits).map(readUsage);
  }

  /** Gives a key its own amount in all regions, for `ttlMs` or for good. `note` is stored in clear. */
  async setOverride(
    limit: string,
    attributes: Attributes,
    amount: number | string,
    options: Abortable & { ttlMs?: number; note?: string } = {},
  ): Promise<Override> {
    const ttl = options.ttlMs === undefined ? undefined : `${Math.round(options.ttlMs)}ms`;
    const params = { ...overrideParams(limit, attributes), amount, ttl, note: options.note };
    return readOverride(await this.call("overrides.set", params, options));
  }

  async getOverride(limit: string, attributes: Attributes, options?: Abortable): Promise<Override | undefined> {
    try {
      return readOverride(await this.call("overrides.get", overrideParams(limit, attributes), options));
    } catch (error) {
      if (hasCode(error, "NOT_FOUND")) return undefined;
      throw error;
    }
  }

  async deleteOverride(limit: string, attributes: Attributes, options?: Abortable): Promise<boolean> {
    return map(await this.call("overrides.delete", overrideParams(limit, attributes), options)).deleted === true;
  }

  /** All overrides, or those of one limit, a page at a time. */
  async *listOverrides(limit?: string, options?: Abortable): AsyncGenerator<Override> {
    let after: unknown;
    do {
      const page = map(await this.call("overrides.list", { limit, after, count: 1000 }, options));
      yield* list(page.overrides).map(readOverride);
      after = page.next;
    } while (after != null);
  }

  /** Waits until no call is under way, and closes the connections. A later call opens them again. */
  close(): Promise<void> {
    return this.session.close();
  }

  async #adjust(method: string, confirmation: string, params: Fields, { signal }: Abortable): Promise<boolean> {
    return (await abortable(signal, () => this.session.adjust(method, params)))?.[confirmation] === true;
  }
}

function overrideParams(limit: string, attributes: Attributes): Fields {
  const present = presentAttributes(attributes);
  return { limit, attributes: Object.keys(attributes).length > 0 ? present : undefined };
}
