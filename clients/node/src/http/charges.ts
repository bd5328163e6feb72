/**
 * What one request has paid. With several instances of the middleware it pays each counter once, at the highest cost,
 * and nothing if one refuses it.
 */

import type { IncomingMessage } from "node:http";
import type { Decision, Limit } from "../decision.js";
import { hasCode, HeadroomError } from "../errors.js";
import type { Fields } from "../rpc/shape.js";
import type { Answer, Session } from "../session.js";

/** By the nodes that were paid. */
const CHARGES = Symbol.for("headroom.charges");

/** A check and its answer. */
export interface Checked extends Answer {
  params: Fields;
  askedAt: number;
  answeredAt: number;
}

interface Charge {
  limit: Limit;
  checked: Checked;
  /** The instance that has made the check. */
  instance?: object;
}

function namesOf(charges: Charge[]): string[] {
  return charges.map(({ limit }) => limit.name);
}

function byCheck(charges: Charge[]): [Checked, Charge[]][] {
  const checks = new Set(charges.map(({ checked }) => checked));
  return [...checks].map((check) => [check, charges.filter(({ checked }) => checked === check)]);
}

async function ask(session: Session, params: Fields, answer = session.ask("check", params)): Promise<Checked> {
  const askedAt = performance.now();
  const { decision, error } = await answer;
  return { decision, error, params, askedAt, answeredAt: performance.now() };
}

function costOf({ cost = 1 }: Fields): number {
  return cost as number;
}

/** The readings of a check's path that later calls need to find its counters. */
export function pathsOf({ full_path, written_path, written_full_path }: Fields): Fields {
  return { full_path, written_path, written_full_path };
}

/** The path is the same on both sides of a mount. */
function valuesOf({ attributes, full_path }: Fields): Fields {
  return { ...(attributes as Fields), ...(full_path ? { path: full_path } : {}) };
}

function peek(session: Session, params: Fields): Promise<Answer> {
  return session.ask("check", { ...params, cost: 0, peek: true });
}

/** For a peek that the node may refuse. */
function orRefusal(error: unknown): undefined {
  if (!hasCode(error, "INVALID_ARGUMENT")) throw error;
}

/** For a peek whose error must not end the request. */
function orError(error: unknown): Partial<Answer> {
  if (error instanceof HeadroomError) return { error };
  throw error;
}

function asPaid({ decision }: Answer): Answer {
  const admission = { allowed: true, retryAfterMs: 0, delayMs: 0, decidedBy: undefined, warning: false, limits: [] };
  return { decision: { ...decision, ...admission } };
}

/** A denial may be that of a require_limit rule, which the limits that are paid satisfy. `params` names those. */
async function unlessPaidLimitsSuffice(session: Session, params: Fields, answer: Answer): Promise<Answer> {
  const { allowed, reason, degraded } = answer.decision;
  if (allowed || reason !== "rule" || degraded) return answer;
  const paid = await peek(session, params).catch(orRefusal);
  return paid?.decision.allowed && !paid.error ? asPaid(paid) : answer;
}

/**
 * Undefined if these limits use no attribute that is new or has changed. Else those whose key has none of them.
 * Only a node's answer shows that a counter is the same: without one, the list is empty.
 */
async function sameCounters(session: Session, limits: string[], earlier: Fields, params: Fields) {
  const [before, now] = [earlier, params].map(valuesOf);
  const changed = Object.keys(now).filter((name) => !(name in before) || String(before[name]) !== String(now[name]));
  if (changed.length === 0) return undefined;
  const kept = Object.entries(earlier.attributes as Fields).filter(([name]) => !changed.includes(name));
  const paths = changed.includes("path") ? {} : pathsOf(earlier);
  const rest = { attributes: Object.fromEntries(kept), ...paths, limits };
  const invalid_attributes = Object.fromEntries(changed.map((name) => [name, "it has changed"]));
  const { error } = await peek(session, { ...rest, invalid_attributes }).catch(orError);
  if (error === undefined) return undefined;
  if (error.code !== "INVALID_ARGUMENT") return [];
  return (await peek(session, rest).catch(orError)).decision?.limits.map(({ name }) => name) ?? [];
}

export class Charges {
  /** Those of all instances that have admitted the request. */
  attributes: Fields = {};
  /** An instance has that option. */
  xRateLimitHeaders: boolean | undefined;
  /** Of the last instance that reports. */
  report: ((status: number) => void) | undefined;
  /** Checks that have taken slots again. The instance that admits the request takes them from here, to hold them. */
  readonly retaken: Checked[] = [];
  /** Those that stand, the oldest first. A limit has several if instances have found different keys. */
  #charges: Charge[] = [];
  #warning = false;
  /** A plain report could refund a limit that was not charged, or that gets a refund of its own. */
  mayRefundByMistake = false;
  /** An instance waits for the response, to call `refund`. */
  isRefundDue = false;
  /** An instance has admitted the request. */
  isAdmitted = false;
  /** An instance has refused it, so its answer is not the application's. */
  isRefused = false;
  /** The check of an answer that has begun early. A later check waits for it, so that nothing is paid twice. */
  earlyCheck: Promise<void> | undefined;

  static of(message: IncomingMessage & { [CHARGES]?: Map<string, Charges> }, { nodes }: Session): Charges {
    const all = (message[CHARGES] ??= new Map<string, Charges>());
    const charges = all.get(nodes) ?? new Charges();
    all.set(nodes, charges);
    return charges;
  }

  /** Checks the limits that the request has not paid at this cost. */
  check(session: Session, params: Fields): Promise<Checked> {
    return ask(session, params, this.#charges.length === 0 ? undefined : this.#checkAgain(session, params));
  }

  /** What `check` would decide, without charging. The decision has only the limits that the request has not paid. */
  peek(session: Session, params: Fields): Promise<Checked> {
    const peeking = { ...params, peek: true };
    return ask(session, peeking, this.#charges.length === 0 ? undefined : this.#peekAgain(session, peeking));
  }

  /** Gives back the units that one instance has charged. Its slots are free when the request ends. */
  undoChecksOf(session: Session, instance: object): Promise<void> {
    return this.#giveBack(session, this.#charges.filter((charge) => charge.instance === instance && !charge.limit.lease));
  }

  /**
   * After a refusal by an instance with these limits. One that names only others has made a check of its own, as by
   * address before authentication, and that still counts.
   */
  undo(session: Session, limits: readonly string[] = []): Promise<void> {
    const isApart = ({ params }: Checked) => (params.limits as string[] | undefined)?.every((one) => !limits.includes(one));
    return this.#giveBack(session, this.#charges.filter(({ limit, checked }) => limit.lease ?? !isApart(checked)));
  }

  /** Notes a check that has admitted the request. */
  add(checked: Checked, instance?: object): void {
    const { params, decision } = checked;
    this.mayRefundByMistake = this.isAdmitted || params.limits !== undefined || decision.degraded || decision.refundable === true;
    this.isAdmitted = true;
    Object.assign(this.attributes, checked.params.attributes);
    this.#warning ||= checked.decision.warning;
    for (const limit of checked.decision.limits) this.#charges.push({ limit, checked, instance });
  }

  /** Has what `refund_on` allows given back, for a request whose client has not hung up. Further calls do nothing. */
  refund(session: Session, status: number): void {
    const due = this.#charges.filter(({ limit, checked }) => checked.decision.refundable && !limit.lease);
    this.#charges = this.#charges.filter((charge) => !due.includes(charge));
    for (const [{ params, askedAt }, spent] of byCheck(due)) {
      const request = { attributes: params.attributes, ...pathsOf(params) };
      const paid = { cost: costOf(params), limits: namesOf(spent), age_ms: Math.ceil(performance.now() - askedAt) };
      void session.quietly("report an outcome", session.adjust("refund", { ...request, status, ...paid }));
    }
  }

  /** The decision, with the limits of the earlier instances. */
  merge(decision: Decision): Decision {
    if (this.#charges.length === 0) return decision;
    const own = new Set(decision.limits.map(({ name }) => name));
    const earlier = this.#latest().map(({ limit }) => limit).filter(({ name }) => !own.has(name));
    const warning = decision.warning || (decision.allowed && this.#warning);
    const percents = this.#charges.map(({ checked }) => checked.decision.warningPercent ?? 0);
    const warningPercent = decision.allowed ? Math.max(decision.warningPercent ?? 0, ...percents) : 0;
    return { ...decision, warning, ...(warningPercent > 0 && { warningPercent }), limits: [...earlier, ...decision.limits] };
  }

  #latest(): Charge[] {
    return [...new Map(this.#charges.map((charge) => [charge.limit.name, charge])).values()];
  }

  async #checkAgain(session: Session, params: Fields): Promise<Answer> {
    const limits = namesOf(this.#latest());
    return unlessPaidLimitsSuffice(session, { ...params, limits }, await this.#checkRest(session, params));
  }

  async #peekAgain(session: Session, params: Fields): Promise<Answer> {
    const paid = namesOf(this.#latest());
    const all = await session.ask("check", params);
    const names = all.decision.limits.map(({ name }) => name);
    const unpaid = names.filter((name) => !paid.includes(name));
    if (all.error ?? all.decision.reason) return unlessPaidLimitsSuffice(session, { ...params, limits: paid }, all);
    if (unpaid.length === names.length) return all;
    return unpaid.length > 0 ? session.ask("check", { ...params, limits: unpaid }) : asPaid(all);
  }

  async #checkRest(session: Session, params: Fields): Promise<Answer> {
    const paidOf = (names: string[]) => this.#latest().filter(({ limit }) => names.includes(limit.name));
    if (params.limits && paidOf(params.limits as string[]).length === 0) return session.ask("check", params);
    const all = await peek(session, params);
    if (all.error ?? all.decision.reason) return all;
    let limits = all.decision.limits.map(({ name }) => name);
    for (const [{ params: earlier }, charges] of byCheck(paidOf(limits))) {
      const same = await sameCounters(session, namesOf(charges), earlier, params);
      const onSame = charges.filter(({ limit }) => same?.includes(limit.name) ?? true);
      if (costOf(earlier) < costOf(params) || (same && costOf(earlier) === costOf(params))) {
        const refusal = await this.#reopen(session, onSame, earlier);
        if (refusal) return refusal;
      } else {
        limits = limits.filter((name) => !namesOf(onSame).includes(name));
      }
    }
    return limits.length > 0 ? session.ask("check", { ...params, limits }) : asPaid(all);
  }

  /**
   * Gives charges back so that they can be made anew: to charge the difference would make a limit with a `cost` of its
   * own pay twice. The slots that share a lease with them are taken again, which may be refused.
   */
  async #reopen(session: Session, charges: Charge[], earlier: Fields): Promise<Answer | undefined> {
    const sharesLease = ({ limit: { lease } }: Charge) => lease && charges.some(({ limit }) => limit.lease === lease);
    const others = this.#charges.filter((charge) => sharesLease(charge) && !charges.includes(charge));
    await this.#giveBack(session, [...charges, ...others]);
    if (others.length === 0) return undefined;
    const checked = await ask(session, { ...earlier, limits: namesOf(others) });
    if (!checked.decision.allowed) return checked;
    this.add(checked);
    this.retaken.push(checked);
    return undefined;
  }

  async #giveBack(session: Session, charges: Charge[]): Promise<void> {
    this.#charges = this.#charges.filter((charge) => !charges.includes(charge));
    const leases = new Set(charges.flatMap(({ limit }) => limit.lease ?? []));
    const calls = [...leases].map((lease) => session.call("release", { lease }));
    for (const [{ params, answeredAt, decision }, spent] of byCheck(charges.filter(({ limit }) => !limit.lease))) {
      const request = { attributes: params.attributes, ...pathsOf(params) };
      const age_ms = Math.floor(performance.now() - answeredAt);
      // With this, a bucket keeps a turn that another call is booked behind.
      const timing = { age_ms, delay_left_ms: Math.max(0, decision.delayMs - age_ms) };
      calls.push(session.call("refund", { ...request, cost: costOf(params), limits: namesOf(spent), ...timing }));
    }
    await session.quietly("give units back", Promise.all(calls));
  }
}
