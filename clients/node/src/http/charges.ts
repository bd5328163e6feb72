/** What one request has paid. With several instances of the middleware it pays each counter once, at the highest cost. */

import type { IncomingMessage } from "node:http";
import type { Decision, Limit } from "../decision.js";
import { hasCode } from "../errors.js";
import type { Fields } from "../rpc/shape.js";
import type { Answer, Session } from "../session.js";

/** By the nodes that were paid. */
const CHARGES = Symbol.for("headroom.charges");

/** A check and its answer. */
export interface Checked extends Answer {
  params: Fields;
  answeredAt: number;
}

function costOf({ cost = 1 }: Fields): number {
  return cost as number;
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

function asPaid({ decision }: Answer): Answer {
  const admission = { allowed: true, retryAfterMs: 0, delayMs: 0, decidedBy: undefined, warning: false, limits: [] };
  return { decision: { ...decision, ...admission } };
}

/** Undefined if these limits use no attribute that is new or has changed. Else those whose key has none of them. */
async function sameCounters(session: Session, limits: string[], earlier: Fields, params: Fields) {
  const [before, now] = [earlier, params].map(valuesOf);
  const changed = Object.keys(now).filter((name) => !(name in before) || String(before[name]) !== String(now[name]));
  if (changed.length === 0) return undefined;
  const kept = Object.entries(earlier.attributes as Fields).filter(([name]) => !changed.includes(name));
  const full_path = changed.includes("path") ? undefined : earlier.full_path;
  const rest = { attributes: Object.fromEntries(kept), full_path, limits };
  const invalid_attributes = Object.fromEntries(changed.map((name) => [name, "it has changed"]));
  if (await peek(session, { ...rest, invalid_attributes }).catch(orRefusal)) return undefined;
  return (await peek(session, rest).catch(orRefusal))?.decision.limits.map(({ name }) => name) ?? [];
}

export class Charges {
  /** Those of all instances that have admitted the request. */
  attributes: Fields = {};
  /** An instance has that option. */
  xRateLimitHeaders: boolean | undefined;
  /** Of the last instance that reports. */
  report: ((status: number) => void) | undefined;
  readonly #paid = new Map<string, { limit: Limit; checked: Checked }>();
  #warning = false;

  static of(message: IncomingMessage & { [CHARGES]?: Map<string, Charges> }, { nodes }: Session): Charges {
    const all = (message[CHARGES] ??= new Map<string, Charges>());
    const charges = all.get(nodes) ?? new Charges();
    all.set(nodes, charges);
    return charges;
  }

  /** Checks the limits that the request has not paid at this cost. */
  async check(session: Session, params: Fields): Promise<Checked> {
    const answer = await (this.#paid.size === 0 ? session.ask("check", params) : this.#checkAgain(session, params));
    return { decision: answer.decision, error: answer.error, params, answeredAt: performance.now() };
  }

  /** Notes a check that has admitted the request. */
  add(checked: Checked): void {
    Object.assign(this.attributes, checked.params.attributes);
    this.#warning ||= checked.decision.warning;
    for (const limit of checked.decision.limits) this.#paid.set(limit.name, { limit, checked });
  }

  /** The decision, with the limits of the earlier instances. */
  merge(decision: Decision): Decision {
    if (this.#paid.size === 0) return decision;
    const own = new Set(decision.limits.map(({ name }) => name));
    const earlier = [...this.#paid.values()].map(({ limit }) => limit).filter(({ name }) => !own.has(name));
    const warning = decision.warning || (decision.allowed && this.#warning);
    return { ...decision, warning, limits: [...earlier, ...decision.limits] };
  }

  async #checkAgain(session: Session, params: Fields): Promise<Answer> {
    const limits = [...this.#paid.keys()];
    const answer = await this.#checkRest(session, params);
    const { allowed, reason, degraded } = answer.decision;
    if (allowed || reason !== "rule" || degraded) return answer;
    // It may be a require_limit rule, which the limits that are paid satisfy.
    const paid = await peek(session, { ...params, limits }).catch(orRefusal);
    return paid?.decision.allowed && !paid.error ? asPaid(paid) : answer;
  }

  async #checkRest(session: Session, params: Fields): Promise<Answer> {
    const all = await peek(session, params);
    if (all.error ?? all.decision.reason) return all;
    const names = all.decision.limits.map(({ name }) => name);
    const paid = new Map<Checked, Limit[]>();
    for (const [name, { limit, checked }] of this.#paid) {
      if (names.includes(name)) paid.set(checked, [...(paid.get(checked) ?? []), limit]);
    }
    for (const [checked, rows] of paid) await this.#reopen(session, rows, checked, params);
    const limits = names.filter((name) => !this.#paid.has(name));
    return limits.length > 0 ? session.ask("check", { ...params, limits }) : asPaid(all);
  }

  /**
   * Forgets those charges of an earlier check that do not cover this one, and refunds them if they are on the same
   * counter. To charge only the difference would make a limit with a `cost` of its own pay twice.
   */
  async #reopen(session: Session, rows: Limit[], { params: earlier, answeredAt, decision }: Checked, params: Fields) {
    const same = await sameCounters(session, rows.map(({ name }) => name), earlier, params);
    const cost = costOf(earlier);
    const mayCostMore = cost < costOf(params) || (same !== undefined && cost === costOf(params));
    const limits = [];
    for (const { name, allowed, lease } of rows) {
      if (same && !same.includes(name)) {
        this.#paid.delete(name);
      } else if (mayCostMore && allowed && !lease) {
        this.#paid.delete(name);
        limits.push(name);
      }
    }
    if (limits.length === 0) return;
    const { attributes, full_path } = earlier;
    const age_ms = Math.floor(performance.now() - answeredAt);
    // With this, a bucket keeps a turn that another call is booked behind.
    const delay_left_ms = Math.max(0, decision.delayMs - age_ms);
    const refund = session.call("refund", { attributes, full_path, cost, limits, age_ms, delay_left_ms });
    await session.quietly("give units back", refund);
  }
}
