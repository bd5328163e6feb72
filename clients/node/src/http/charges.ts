/** What one request has paid. With several instances of the middleware it pays each limit once, at the highest cost. */

import type { IncomingMessage } from "node:http";
import type { Decision, Limit } from "../decision.js";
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
    const answer = await (this.#paid.size === 0 ? session.ask("check", params) : this.#checkRest(session, params));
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

  async #checkRest(session: Session, params: Fields): Promise<Answer> {
    const peek = await session.ask("check", { ...params, cost: 0, peek: true });
    if (peek.error ?? peek.decision.reason) return peek;
    const names = peek.decision.limits.map(({ name }) => name);
    await this.#refundCheaper(session, names, costOf(params));
    const limits = names.filter((name) => !this.#paid.has(name));
    if (limits.length > 0) return session.ask("check", { ...params, limits });
    const admission = { allowed: true, retryAfterMs: 0, delayMs: 0, decidedBy: undefined, warning: false, limits: [] };
    return { decision: { ...peek.decision, ...admission } };
  }

  /** To charge only the difference would make a limit with a `cost` of its own pay twice. */
  async #refundCheaper(session: Session, names: string[], cost: number): Promise<void> {
    const cheaper = new Map<Checked, string[]>();
    for (const [name, { limit, checked }] of this.#paid) {
      if (!names.includes(name) || limit.lease || costOf(checked.params) >= cost) continue;
      cheaper.set(checked, [...(cheaper.get(checked) ?? []), name]);
      this.#paid.delete(name);
    }
    for (const [{ params, answeredAt }, limits] of cheaper) {
      const { attributes, full_path } = params;
      const age_ms = Math.floor(performance.now() - answeredAt);
      await session.adjust("refund", { attributes, full_path, cost: costOf(params), limits, age_ms });
    }
  }
}
