import { createSecureContext } from "node:tls";
import { type Decision, FULL, readDecision, withoutNode } from "./decision.js";
import { Denials } from "./denials.js";
import { HeadroomError, messageOf } from "./errors.js";
import type { ClientOptions } from "./options.js";
import { Address } from "./rpc/address.js";
import { DECIDES } from "./rpc/call.js";
import { Failover } from "./rpc/failover.js";
import { type Fields, map } from "./rpc/shape.js";

/** Nodes remember an id for a minute at most. */
const TIMEOUT_MS_MAX = 59_000;
const WARNING_INTERVAL_MS = 5000;
/** No other method leaves remembered denials in force. A release frees only slots, whose denials are not remembered. */
const KEEPS_DENIALS = new Set([...DECIDES, "charge", "report", "renew", "release", "usage"]);

/** Makes calls, and applies the options `fail` and `rememberDenials` to what they end with. */
export class Session {
  readonly #failover: Failover;
  readonly #fail: NonNullable<ClientOptions["fail"]>;
  readonly #logger: NonNullable<ClientOptions["logger"]>;
  /** It is replaced to forget all, so that a denial that was under way during a refund ends up in the old one. */
  #denials: Denials | undefined;
  #warnAt = 0;

  constructor(options: ClientOptions) {
    if (typeof options !== "object" || Array.isArray(options)) throw new TypeError("give the nodes as { nodes }");
    const { nodes, timeoutMs, fail = "open", token, tls, direct, rememberDenials, logger, ...others } = options;
    for (const name of Object.keys(others)) throw new TypeError(`unknown option "${name}"`);
    if (timeoutMs !== undefined && !(Number.isFinite(timeoutMs) && timeoutMs >= 1 && timeoutMs <= TIMEOUT_MS_MAX)) {
      throw new RangeError(`timeoutMs is a number from 1 to ${TIMEOUT_MS_MAX}, not ${timeoutMs}`);
    }
    if (!["open", "closed", "throw"].includes(fail)) {
      throw new TypeError(`fail is "open", "closed" or "throw", not "${fail}"`);
    }
    const secure = tls === true ? {} : tls;
    this.#failover = new Failover(parseNodes(nodes ?? "127.0.0.1"), {
      timeoutMs: timeoutMs ?? 2000,
      longTimeoutMs: timeoutMs ?? 5000,
      token: token?.trim(),
      tls: secure ? { secureContext: createSecureContext(secure), ...secure } : undefined,
      direct: direct ?? true,
    });
    this.#fail = fail;
    this.#logger = logger ?? console;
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
    // A peek asks how things are now, and a caller's id may have an answer already, so neither is remembered.
    const denials = params.peek || params.id != null ? undefined : this.#denials;
    const remembered = denials?.find(params);
    if (remembered) return remembered;
    const askedAt = performance.now();
    const outcome = await this.#failover.call(method, params);
    const decision = this.#decision(outcome);
    const rememberMs = (outcome as Fields).remember_ms;
    if (!decision.allowed && typeof rememberMs === "number") denials?.add(params, decision, askedAt, rememberMs);
    return decision;
  }

  async decideMany(checks: Fields[]): Promise<Decision[]> {
    return checks.length === 0 ? [] : (await this.#failover.checkMany(checks)).map((one) => this.#decision(one));
  }

  warn(what: string, error: unknown): void {
    if (performance.now() < this.#warnAt) return;
    this.#warnAt = performance.now() + WARNING_INTERVAL_MS;
    this.#logger.warn(`headroom: ${what}: ${messageOf(error)}`);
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

  async #outcome(method: string, params: Fields): Promise<unknown> {
    const outcome = await this.#failover.call(method, params);
    if (this.#denials && !KEEPS_DENIALS.has(method)) this.#denials = new Denials();
    return outcome;
  }

  #decision(outcome: unknown): Decision {
    if (!(outcome instanceof HeadroomError)) return readDecision(outcome);
    if (!outcome.isOutage || this.#fail === "throw") throw outcome;
    const isFull = outcome.code === "RESOURCE_EXHAUSTED";
    this.warn(isFull ? "denying" : `failing ${this.#fail}`, outcome);
    return isFull ? FULL : withoutNode(this.#fail === "open", outcome.toString());
  }
}

function parseNodes(nodes: string | readonly string[]): Address[] {
  const addresses = (typeof nodes === "string" ? nodes.split(",") : nodes).map((node) => new Address(node));
  if (addresses.length === 0) throw new TypeError("nodes is empty");
  return [...new Map(addresses.map((address) => [address.toString(), address])).values()];
}
