import { createSecureContext } from "node:tls";
import { type Decision, FULL, readDecision, withoutNode } from "./decision.js";
import { Denials } from "./denials.js";
import { hasCode, HeadroomError, messageOf } from "./errors.js";
import type { Attributes, ClientOptions } from "./options.js";
import { Address } from "./rpc/address.js";
import { DECIDES } from "./rpc/call.js";
import { Failover } from "./rpc/failover.js";
import { type Fields, map } from "./rpc/shape.js";

/** Nodes remember an id for a minute at most. */
const TIMEOUT_MS_MAX = 59_000;
const WARNING_INTERVAL_MS = 5000;
/** No other method leaves remembered denials in force. A release frees only slots, whose denials are not remembered. */
const KEEPS_DENIALS = new Set([...DECIDES, "charge", "report", "renew", "release", "usage"]);

/** A decision, and the error that is its cause if no node has made it. */
export interface Answer {
  decision: Decision;
  error?: HeadroomError;
}

/** Makes calls, and applies the options `fail`, `rememberDenials` and `onEvent` to what they end with. */
export class Session {
  /** The same text for all clients that have the same nodes. */
  readonly nodes: string;
  readonly #failover: Failover;
  readonly #fail: NonNullable<ClientOptions["fail"]>;
  readonly #logger: NonNullable<ClientOptions["logger"]>;
  readonly #onEvent: ClientOptions["onEvent"];
  /** It is replaced to forget all, so that a denial that was under way during a refund ends up in the old one. */
  #denials: Denials | undefined;
  readonly #warnAt = new Map<string, number>();

  constructor(options: ClientOptions) {
    if (typeof options !== "object" || Array.isArray(options)) throw new TypeError("give the nodes as { nodes }");
    const { nodes, timeoutMs, token, tls, direct, ...rest } = options;
    const { fail = "open", rememberDenials, logger, onEvent, ...others } = rest;
    for (const name of Object.keys(others)) throw new TypeError(`unknown option "${name}"`);
    if (timeoutMs !== undefined && !(Number.isFinite(timeoutMs) && timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new RangeError(`timeoutMs is a number from 1 to ${TIMEOUT_MS_MAX}, not ${timeoutMs}`);
    }
    if (!["open", "closed", "throw"].includes(fail)) {
      throw new TypeError(`fail is "open", "closed" or "throw", not "${fail}"`);
    }
    if (onEvent !== undefined && typeof onEvent !== "function") throw new TypeError("onEvent is a function");
    const addresses = parseNodes(nodes ?? "127.0.0.1");
    this.nodes = addresses.map(String).sort().join();
    const secure = tls === true ? {} : tls;
    this.#failover = new Failover(addresses, {
      timeoutMs: timeoutMs ?? 2000,
      longTimeoutMs: timeoutMs ?? 5000,
      token: token?.trim(),
      tls: secure ? { secureContext: createSecureContext(secure), ...secure } : undefined,
      direct: direct ?? true,
    });
    this.#fail = fail;
    this.#logger = logger ?? console;
    this.#onEvent = onEvent;
    this.#denials = rememberDenials === false ? undefined : new Denials();
  }

  /** Throws every error. */
  async call(method: string, params: Fields): Promise<unknown> {
    const outcome = await this.#outcome(method, params);
    if (outcome instanceof HeadroomError) throw outcome;
    return outcome;
  }

  /** The result, or undefined in an outage. */
  async adjust(method: string, params: Fields): Promise<Fields | undefined> {
    const outcome = await this.#outcome(method, params);
    if (!(outcome instanceof HeadroomError)) return map(outcome);
    if (!outcome.isOutage || this.#fail === "throw") throw outcome;
    this.warn(`cannot ${method}`, outcome);
    return undefined;
  }

  async decide(method: "check" | "throttle", params: Fields): Promise<Decision> {
    return (await this.observe(method, params, () => this.ask(method, params))).decision;
  }

  /** Like `decide`, but the hook is not told. */
  async ask(method: "check" | "throttle", params: Fields): Promise<Answer> {
    // A peek asks how things are now, and a caller's id may have an answer already, so neither is remembered.
    const denials = params.peek || params.id != null ? undefined : this.#denials;
    const remembered = denials?.find(params);
    if (remembered) return { decision: remembered };
    const askedAt = performance.now();
    const outcome = await this.#failover.call(method, params);
    const answer = this.#answer(method, outcome);
    const { decision } = answer;
    const rememberMs = (outcome as Fields).remember_ms;
    if (!decision.allowed && typeof rememberMs === "number") denials?.add(params, decision, askedAt, rememberMs);
    return answer;
  }

  async decideMany(checks: Fields[]): Promise<Decision[]> {
    if (checks.length === 0) return [];
    const outcomes = this.#failover.checkMany(checks);
    const answers = checks.map((params, index) =>
      this.observe("check", params, async () => this.#answer("check", (await outcomes)[index])),
    );
    return (await Promise.all(answers)).map(({ decision }) => decision);
  }

  /** Tells the hook what `work` ends with, unless that is an error that the caller `expects`. */
  async observe<T extends Partial<Answer> & { params?: Fields }>(
    method: string,
    params: Fields,
    work: () => Promise<T>,
    expects?: (error: unknown) => boolean,
  ): Promise<T> {
    if (!this.#onEvent) return work();
    const startedAt = performance.now();
    try {
      const answer = await work();
      if (answer.decision ?? answer.error) void this.#emit(method, answer.params ?? params, answer, startedAt);
      return answer;
    } catch (error) {
      if (error instanceof HeadroomError && !expects?.(error)) void this.#emit(method, params, { error }, startedAt);
      throw error;
    }
  }

  /** Each `kind` has its own pause, so that warnings that end users can cause do not hide an outage. */
  warn(what: string, error: unknown, kind: "call" | "request" | "application" = "call"): void {
    if (performance.now() < (this.#warnAt.get(kind) ?? 0)) return;
    this.#warnAt.set(kind, performance.now() + WARNING_INTERVAL_MS);
    this.log(`${what}: ${messageOf(error)}`);
  }

  log(warning: string): void {
    this.#logger.warn(`headroom: ${warning}`);
  }

  /** For work whose failure must not reach the application: it is logged instead. */
  async quietly<T>(what: string, work: Promise<T>): Promise<T | undefined> {
    try {
      return await work;
    } catch (error) {
      this.warn(`cannot ${what}`, error);
      return undefined;
    }
  }

  /** Like `quietly`, but waits no longer than for one node. During an outage the work goes on in the background. */
  cleanUp(what: string, work: Promise<unknown>): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, this.#failover.patienceMs);
      void this.quietly(what, work).then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }

  close(): Promise<void> {
    return this.#failover.close();
  }

  async #emit(method: string, params: Fields, { decision, error }: Partial<Answer>, startedAt: number): Promise<void> {
    const attributes = { ...(params.attributes as Attributes | undefined) };
    delete attributes.no_attributes;
    try {
      await this.#onEvent?.({ method, attributes, decision, error, durationMs: performance.now() - startedAt });
    } catch (failure) {
      this.warn("onEvent has failed", failure, "application");
    }
  }

  async #outcome(method: string, params: Fields): Promise<unknown> {
    const { outcome } = await this.observe(method, params, async () => {
      const outcome = await this.#failover.call(method, params);
      if (this.#denials && !KEEPS_DENIALS.has(method)) this.#denials = new Denials();
      const isAbsent = method === "overrides.get" && hasCode(outcome, "NOT_FOUND");
      return { outcome, error: outcome instanceof HeadroomError && !isAbsent ? outcome : undefined };
    });
    return outcome;
  }

  #answer(method: string, outcome: unknown): Answer {
    if (!(outcome instanceof HeadroomError)) return { decision: readDecision(outcome, method) };
    if (!outcome.isOutage || this.#fail === "throw") throw outcome;
    const isFull = outcome.code === "RESOURCE_EXHAUSTED";
    this.warn(isFull ? "denying" : `failing ${this.#fail}`, outcome);
    return { decision: isFull ? FULL : withoutNode(this.#fail === "open", outcome.toString()), error: outcome };
  }
}

function parseNodes(nodes: string | readonly string[]): Address[] {
  const addresses = (typeof nodes === "string" ? nodes.split(",") : nodes).map((node) => new Address(node));
  if (addresses.length === 0) throw new TypeError("nodes is empty");
  return [...new Map(addresses.map((address) => [address.toString(), address])).values()];
}
