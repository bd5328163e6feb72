/** What the middleware of every framework does. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { isDeepStrictEqual } from "node:util";
import { Client } from "../client.js";
import { type Decision, FULL, withoutNode } from "../decision.js";
import { hasCode, HeadroomError, invalidArgument } from "../errors.js";
import { Lease } from "../lease.js";
import { type Attributes, checkParams, type ClientOptions, type CostOptions } from "../options.js";
import type { Fields } from "../rpc/shape.js";
import { unknownKey } from "../rpc/wire.js";
import { sleep } from "../time.js";
import { type Reading, RequestReader, type Target } from "./attributes.js";
import { Charges, type Checked, pathsOf } from "./charges.js";
import { afterSpending, EarlyAnswers, isServed } from "./early.js";
import { hasEnded, onDelivery, onEnd, onStatus, onWorkEnd, outcomeOf, setUsualStatus } from "./ending.js";
import { responseHeaders } from "./headers.js";
import { isForHook, type OnRefusal, refusalOf } from "./hook.js";
import { type HeaderSource, onFirstOutput } from "./output.js";
import { isWellFormed, pathOf } from "./path.js";
import { badRequest, denial, MALFORMED, type Refusal } from "./refusal.js";
import { evaluate, join, requireCost, requireRoute, type Route, type Terms } from "./route.js";
import type { Sources } from "./sources.js";
import { type Routing, Spellings } from "./spellings.js";

export type { Route, Routing };

const LOGGED_PATH_LENGTH_MAX = 200;

export interface SharedClient extends ClientOptions {
  /** A client that your handlers use too, in place of the options for a new one. */
  client?: Client;
}

export interface MiddlewareOptions<Request> extends SharedClient, Route<Request> {
  /** More attributes, or other sources for a default one. Of a list the first that is present counts. */
  attributes?: Readonly<Record<string, Sources>>;
  /** Addresses, networks, "loopback" and "private", whose X-Forwarded-For is believed. `[]` ignores that header. */
  trustedProxies?: readonly string[];
  /** The longest wait for a leaky bucket. A request with a longer delay is denied. Default: 5000. */
  maxDelayMs?: number;
  /** Also send X-RateLimit-Limit, -Remaining and -Reset. */
  xRateLimitHeaders?: boolean;
  /** Tell breakers and penalties the status of each admitted request. `refund_on` works without it. */
  report?: boolean;
  /**
   * Makes the response to a denial that is not degraded. If it returns nothing or fails, the usual one is sent. Where a
   * refusal replaces an answer of the application, nothing waits for a promise.
   */
  onRefusal?: OnRefusal<Request>;
}

/** It has a decision if `onRefusal` may make the response. */
type Refused = { action: "refuse"; decision?: Decision } & Refusal;

export type Verdict =
  | { action: "pass"; decision?: Decision; headers: Record<string, string> }
  | Refused
  | { action: "drop" };

export function clientOf({ client, ...options }: SharedClient): Client {
  if (!client) return new Client(options);
  for (const name of Object.keys(options)) throw new TypeError(`"${name}" is no option beside a shared client`);
  return client;
}

/** A request, as its framework and as Node present it. */
export interface Exchange<Request> {
  request: Request;
  message: IncomingMessage;
  response: ServerResponse;
  target: Target;
}

/** A check that is put off. */
export interface Deferral {
  /** The request has got to its check, so an answer is no longer early. */
  cancel(): void;
}

/** Takes the status of an early answer, and gives the verdict that applies to it. */
type Settle = (status: number) => Verdict | undefined;

export class Middleware<Request> {
  readonly client: Client;
  readonly #options: Pick<MiddlewareOptions<Request>, "xRateLimitHeaders" | "report" | "onRefusal">;
  readonly #default: Route<Request>;
  readonly #maxDelayMs: number;
  readonly #reader: RequestReader;
  /** The releases under way, by `ip`. A client's next request waits for them, or it could find its own slot taken. */
  readonly #releases = new Map<unknown, Promise<void>>();
  readonly #earlyAnswers = new EarlyAnswers();
  readonly #warnings = new Set<string>();

  constructor(
    options: MiddlewareOptions<Request>,
    private readonly routing: Routing,
  ) {
    const { attributes, trustedProxies, maxDelayMs = 5000, ...rest } = options;
    const { identify, limits, cost, xRateLimitHeaders, report, onRefusal, ...others } = rest;
    // A bad parameter would make every request a 400.
    if (!(maxDelayMs >= 0 && maxDelayMs <= 60_000)) throw new RangeError(`maxDelayMs is 0 to 60000, not ${maxDelayMs}`);
    if (onRefusal !== undefined && typeof onRefusal !== "function") throw new TypeError("onRefusal must be a function");
    this.#default = requireRoute({ identify, limits, cost });
    this.#options = { xRateLimitHeaders, report, onRefusal };
    this.#maxDelayMs = maxDelayMs;
    this.#reader = new RequestReader(attributes, trustedProxies);
    this.client = clientOf(others);
  }

  /** The verdict "drop" is for a client that has hung up. */
  async admit(exchange: Exchange<Request>, routes: readonly Route<Request>[] = []): Promise<Verdict> {
    const verdict = await this.#admit(exchange, routes.length > 0 ? join([this.#default, ...routes]) : this.#default);
    if (verdict.action !== "refuse") return verdict;
    this.#chargesOf(exchange.message).isRefused = true;
    return { action: "refuse", ...(await this.#askHook(exchange, verdict)) };
  }

  /**
   * Prepares for an early answer (early.ts), for a request whose check comes later. `cure` is for the warning about a
   * request that is served before that.
   */
  async defer(exchange: Exchange<Request>, headers: HeaderSource, cure: string): Promise<Deferral> {
    const { message, response, target } = exchange;
    let settle = await this.client.session.quietly("peek", this.#foresee(exchange));
    const deferral = { cancel: () => (settle = undefined) };
    if (response.headersSent) return deferral; // The answer has begun, so nothing can replace it.
    onFirstOutput(response, headers, (written) => {
      if (!settle || this.#chargesOf(message).isRefused) return undefined;
      const status = outcomeOf(response, written);
      if (isServed(message, status)) {
        this.warnOnce(message, target.sent, `was served before its check, so no limit keeps that code from running. ${cure}`);
      }
      const verdict = settle(status);
      if (verdict?.action === "pass") {
        for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
      }
      if (verdict?.action !== "refuse") return undefined;
      this.#chargesOf(message).isRefused = true;
      const refusal = this.#askHook(exchange, verdict);
      if (!(refusal instanceof Promise)) return refusal;
      this.warnOnce(message, target.sent, "got the usual refusal, since an early answer cannot wait. Make onRefusal synchronous.");
      return verdict;
    });
    return deferral;
  }

  /** For a request that authentication has refused before this instance could peek. */
  chargeUnseen(exchange: Exchange<Request>, cure: string): void {
    const { request, message, target } = exchange;
    const charges = this.#chargesOf(message);
    if (charges.isAdmitted || charges.isRefused || hasLostPeer(message)) return;
    this.warnOnce(message, target.sent, `was refused before the limiter saw it, so no limit stops guessing. ${cure}`);
    void this.#chargeAnswered(exchange, message.socket.remoteAddress, evaluate(this.#default, request));
  }

  /** Gives back the units that this instance has charged a request. It never fails. */
  refund(message: IncomingMessage): Promise<void> {
    const { session } = this.client;
    return session.cleanUp("give units back", this.#chargesOf(message).undoChecksOf(session, this));
  }

  /** For a layout of the application that weakens a limit. Each text is logged for the first such request only. */
  warnOnce({ method }: IncomingMessage, url: string, text: string): void {
    if (this.#warnings.has(text)) return;
    this.#warnings.add(text);
    this.client.session.log(`${method} ${JSON.stringify(pathOf(url).slice(0, LOGGED_PATH_LENGTH_MAX))} ${text}`);
  }

  async #admit(exchange: Exchange<Request>, { identify, limits, cost: costOf }: Route<Request>): Promise<Verdict> {
    const { request, message, response, target } = exchange;
    if (hasLostPeer(message)) return drop(response);
    const peer = message.socket.remoteAddress;
    const charges = this.#chargesOf(message);
    if (charges.earlyCheck) await charges.earlyCheck;
    const identity = typeof identify === "function" ? await identify(request) : identify;
    if (identity === null) return { action: "pass", headers: {} };
    if (!isWellFormed(target.sent)) return { action: "refuse", ...MALFORMED };
    const cost = typeof costOf === "function" ? await costOf(request) : costOf;
    const undone = async (verdict: Verdict) => {
      const isOutage = verdict.action === "refuse" && verdict.status === 503;
      if (!isOutage) await charges.undo(this.client.session, limits);
      return verdict;
    };
    let checked: Checked;
    try {
      if (typeof costOf === "function") requireCost(cost);
      checked = await this.#check(this.#reader.read(message, peer, target, identity), { cost, limits }, charges);
    } catch (error) {
      return undone(this.#refuseAfter(error, charges));
    }
    const decision = charges.merge(checked.decision);
    if (!decision.allowed) return undone(refuse(decision, charges));
    const holdsSlots = this.#keep(checked, charges, exchange);
    // Only a node of an older release answers with more than maxDelayMs.
    if (decision.delayMs > 0) await sleep(Math.min(decision.delayMs, this.#maxDelayMs));
    if (holdsSlots && hasEnded(message, response)) return drop(response); // Nobody waits for its work.
    if (this.#options.report) this.#reportOutcome(checked, charges, message, response);
    if (decision.refundable && !charges.isRefundDue) {
      charges.isRefundDue = true;
      onDelivery(message, response, (status) => {
        charges.refund(this.client.session, status);
      });
    }
    return verdictFor(decision, charges);
  }

  /** It never fails, and returns a promise only if the hook does. */
  #askHook({ request, response }: Exchange<Request>, usual: Refused): Refusal | Promise<Refusal> {
    const { onRefusal } = this.#options;
    if (!onRefusal || !usual.decision || response.headersSent) return usual;
    const fail = (error: unknown) => {
      this.client.session.warn("onRefusal has failed", error, "application");
      return usual;
    };
    setUsualStatus(response, usual.status);
    try {
      const result = onRefusal(usual.decision, request);
      return result instanceof Promise ? result.then((later) => refusalOf(later, usual)).catch(fail) : refusalOf(result, usual);
    } catch (error) {
      return fail(error);
    }
  }

  #chargesOf(message: IncomingMessage): Charges {
    const charges = Charges.of(message, this.client.session);
    charges.xRateLimitHeaders ||= this.#options.xRateLimitHeaders;
    return charges;
  }

  /** Notes a check that has admitted the request. Returns whether it has taken slots. */
  #keep(checked: Checked, charges: Charges, { message, response }: Exchange<Request>): boolean {
    charges.add(checked, this);
    const held = [...charges.retaken.splice(0), checked].filter((one) => one.decision.limits.some(({ lease }) => lease));
    for (const one of held) this.#holdSlots(one, message, response);
    return held.length > 0;
  }

  /** Peeks as if the request's route declared nothing. */
  async #foresee(exchange: Exchange<Request>): Promise<Settle | undefined> {
    const { request, message, response, target } = exchange;
    if (hasLostPeer(message)) return undefined;
    if (!isWellFormed(target.sent)) return () => ({ action: "refuse", ...MALFORMED });
    const peer = message.socket.remoteAddress;
    const charges = this.#chargesOf(message);
    const read = ({ identity }: Terms) => this.#reader.read(message, peer, target, identity ?? undefined);
    const terms = await evaluate(this.#default, request);
    const { cost = 1 } = terms;
    const ip = this.#reader.address(message, peer, target);
    const account = this.#earlyAnswers.open(ip, message, response);
    await account.charged;

    let peeked: Reading | undefined;
    let deniedBy: string | undefined;
    let verdictOf: () => Verdict | undefined = () => undefined;
    try {
      if (terms.identity !== null) {
        peeked = read(terms);
        const { decision } = await this.#ask(peeked, { cost, limits: terms.limits }, charges, "peek");
        deniedBy = decision.decidedBy;
        verdictOf = () => {
          const verdict = verdictFor(charges.merge(afterSpending(decision, cost, account.unitsSince())), charges);
          // A denial after a peek that admits is an estimate, which must not tell a customer to pay.
          return decision.allowed && verdict.action === "refuse" ? { ...verdict, decision: undefined } : verdict;
        };
      }
    } catch (error) {
      // The check meets any other error again, and reports it.
      if (isRefusal(error)) verdictOf = () => this.#refuseAfter(error, charges);
    }

    const isSameCaller = (now: Terms | Promise<Terms>) => {
      try {
        return !(now instanceof Promise) && isDeepStrictEqual(read(now), peeked);
      } catch {
        return true; // The peek could not read it either.
      }
    };
    // Authentication may have found a plan that the peek did not know. So one answer at a time gets the benefit of the
    // doubt, until its check shows that the limit denies this address's requests in any case.
    const mayHavePlan = (now: Terms | Promise<Terms>, status: number) =>
      status !== 401 && !isSameCaller(now) && account.unitsSince() === 0 && !this.#earlyAnswers.wasDenied(ip, deniedBy);
    return (status) => {
      const now = evaluate(this.#default, request);
      const verdict = mayHavePlan(now, status) ? undefined : verdictOf();
      charges.earlyCheck = this.#chargeAnswered(exchange, peer, now);
      account.add(verdict?.action === "refuse" ? 0 : cost, charges.earlyCheck);
      return verdict;
    };
  }

  /** The check of a request whose answer is being sent. It never fails, and waits no longer than for one node. */
  #chargeAnswered(exchange: Exchange<Request>, peer: string | undefined, terms: Terms | Promise<Terms>): Promise<void> {
    const { message, response, target } = exchange;
    const { session } = this.client;
    // Once the check is over, a connection that was closed after the answer would look like a hang-up.
    const delivered = new Promise<number>((resolve) => {
      onDelivery(message, response, resolve);
    });
    const charge = async () => {
      const { identity, cost, limits } = await terms;
      if (identity === null) return;
      const charges = this.#chargesOf(message);
      const checked = await this.#check(this.#reader.read(message, peer, target, identity), { cost, limits }, charges);
      this.#earlyAnswers.noteCheck(this.#reader.address(message, peer, target), checked.decision);
      if (!checked.decision.allowed) {
        if (charges.isRefused && !checked.decision.failure) await charges.undo(session, limits);
        return;
      }
      this.#keep(checked, charges, exchange);
      if (this.#options.report) this.#reportOutcome(checked, charges, message, response);
      void delivered.then((status) => {
        charges.refund(session, status);
      });
    };
    return session.cleanUp("check a request", charge());
  }

  /** Throws what is the application's fault, so that the framework answers with 500. */
  #refuseAfter(error: unknown, charges: Charges): Verdict {
    const { session } = this.client;
    if (hasCode(error, "INVALID_ARGUMENT")) {
      session.warn("refusing a request", error, "request");
      return { action: "refuse", ...badRequest(error) };
    }
    if (error instanceof HeadroomError && error.isOutage) {
      session.warn("failing closed", error);
      return refuse(error.code === "RESOURCE_EXHAUSTED" ? FULL : withoutNode(false, error.message), charges);
    }
    session.warn("cannot check a request", error, "application");
    throw error;
  }

  #check(reading: Reading, options: CostOptions, charges: Charges): Promise<Checked> {
    const { attributes } = reading;
    return this.client.session.observe("check", { attributes }, () => this.#ask(reading, options, charges, "check"));
  }

  async #ask(reading: Reading, { cost, limits }: CostOptions, charges: Charges, call: "check" | "peek"): Promise<Checked> {
    const { attributes, paths, invalid } = reading;
    if (this.#releases.size > 0) await this.#releases.get(attributes.ip);
    const { session } = this.client;
    const options = { cost, limits, maxDelayMs: this.#maxDelayMs };
    const ask = async (path: Attributes[string], readings?: Fields) => {
      const params = checkParams(Object.assign({}, attributes, { path }), options);
      try {
        return await charges[call](session, Object.assign(params, readings, { invalid_attributes: invalid }));
      } catch (error) {
        // An older node cannot tell whether a limit uses the attribute.
        const isOlder = invalid && error instanceof HeadroomError && unknownKey(error) === "invalid_attributes";
        throw isOlder ? invalidArgument(Object.values(invalid)[0]) : error;
      }
    };
    return paths ? new Spellings(this.routing, session, ask).check(paths) : ask(attributes.path);
  }

  #holdSlots({ params, decision }: Checked, message: IncomingMessage, response: ServerResponse): void {
    const { ip } = params.attributes as Fields;
    const lease = new Lease(this.client.session, decision).keep();
    onWorkEnd(message, response, () => {
      const released = lease.release().then(() => {
        if (this.#releases.get(ip) === released) this.#releases.delete(ip);
      });
      this.#releases.set(ip, released);
    });
  }

  #reportOutcome({ params }: Checked, charges: Charges, message: IncomingMessage, response: ServerResponse): void {
    const { session } = this.client;
    const request = { attributes: { ...charges.attributes }, ...pathsOf(params) };
    const isWatched = charges.report !== undefined;
    charges.report = (status) => {
      const cost = charges.mayRefundByMistake ? 0 : undefined;
      void session.quietly("report an outcome", session.adjust("report", { ...request, status, cost }));
    };
    if (isWatched) return;
    onEnd(message, response, () => {
      onStatus(response, (status) => charges.report?.(status));
    });
  }
}

/** A connection that was reset has no peer any more. It must not be trusted like a Unix socket. */
function hasLostPeer({ socket }: IncomingMessage): boolean {
  return !socket.remoteAddress && (socket.destroyed || Boolean(socket.localAddress));
}

/** True for the errors that a request is refused with, since they are not the application's fault. */
function isRefusal(error: unknown): boolean {
  return error instanceof HeadroomError && (error.code === "INVALID_ARGUMENT" || error.isOutage);
}

function verdictFor(decision: Decision, charges: Charges): Verdict {
  if (!decision.allowed) return refuse(decision, charges);
  return { action: "pass", decision, headers: responseHeaders(decision, charges) };
}

function refuse(decision: Decision, charges: Charges): Verdict {
  const refusal = denial(decision, responseHeaders(decision, charges));
  return { action: "refuse", ...refusal, decision: isForHook(decision) ? decision : undefined };
}

/** No handler will end the response, which is what the request's slots wait for. */
function drop(response: ServerResponse): Verdict {
  if (!response.writableEnded) response.destroy();
  return { action: "drop" };
}
