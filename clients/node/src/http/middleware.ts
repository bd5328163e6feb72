/** What the middleware of every framework does. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { Client } from "../client.js";
import { type Decision, FULL, withoutNode } from "../decision.js";
import { hasCode, HeadroomError, invalidArgument } from "../errors.js";
import { Lease } from "../lease.js";
import { type Attributes, checkParams, type ClientOptions, type CostOptions } from "../options.js";
import type { Fields } from "../rpc/shape.js";
import { unknownKey } from "../rpc/wire.js";
import { sleep } from "../time.js";
import { type Reading, RequestReader, type Target } from "./attributes.js";
import { Charges, type Checked } from "./charges.js";
import { hasEnded, onDelivery, onEnd, onStatus, onWorkEnd } from "./ending.js";
import { responseHeaders } from "./headers.js";
import { isWellFormed } from "./path.js";
import { badRequest, denial, MALFORMED, type Refusal } from "./refusal.js";
import { join, requireCost, requireRoute, type Route } from "./route.js";
import type { Sources } from "./sources.js";
import { type Routing, Spellings } from "./spellings.js";

export type { Route, Routing };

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
}

export type Verdict =
  | { action: "pass"; decision?: Decision; headers: Record<string, string> }
  | ({ action: "refuse" } & Refusal)
  | { action: "drop" };

export function clientOf({ client, ...options }: SharedClient): Client {
  if (!client) return new Client(options);
  for (const name of Object.keys(options)) throw new TypeError(`"${name}" is no option beside a shared client`);
  return client;
}

/** Those that a request has passed, or "answered" if it is answered before its check, as by authentication. */
export type Declarations<Request> = readonly Route<Request>[] | "answered";

export class Middleware<Request> {
  readonly client: Client;
  readonly #options: Pick<MiddlewareOptions<Request>, "xRateLimitHeaders" | "report">;
  readonly #default: Route<Request>;
  readonly #maxDelayMs: number;
  readonly #reader: RequestReader;
  /** The releases under way, by `ip`. A client's next request waits for them, or it could find its own slot taken. */
  readonly #releases = new Map<unknown, Promise<void>>();

  constructor(
    options: MiddlewareOptions<Request>,
    private readonly routing: Routing,
  ) {
    const { attributes, trustedProxies, maxDelayMs = 5000, ...rest } = options;
    const { identify, limits, cost, xRateLimitHeaders, report, ...others } = rest;
    // A bad parameter would make every request a 400.
    if (!(maxDelayMs >= 0 && maxDelayMs <= 60_000)) throw new RangeError(`maxDelayMs is 0 to 60000, not ${maxDelayMs}`);
    this.#default = requireRoute({ identify, limits, cost });
    this.#options = { xRateLimitHeaders, report };
    this.#maxDelayMs = maxDelayMs;
    this.#reader = new RequestReader(attributes, trustedProxies);
    this.client = clientOf(others);
  }

  /** The verdict "drop" is for a client that has hung up. */
  async admit(
    request: Request,
    message: IncomingMessage,
    response: ServerResponse,
    target: Target,
    routes: Declarations<Request> = [],
  ): Promise<Verdict> {
    const { identify, limits, cost: costOf } = routes === "answered" ? await this.#evaluated(request) : this.#joined(routes);
    const { socket } = message;
    const peer = socket.remoteAddress;
    // A connection that was reset has no peer any more. It must not be trusted like a Unix socket.
    if (!peer && (socket.destroyed || socket.localAddress)) return drop(response);
    const identity = typeof identify === "function" ? await identify(request) : identify;
    if (identity === null) return { action: "pass", headers: {} };
    if (!isWellFormed(target.sent)) return { action: "refuse", ...MALFORMED };
    const cost = typeof costOf === "function" ? await costOf(request) : costOf;
    const charges = Charges.of(message, this.client.session);
    charges.xRateLimitHeaders ||= this.#options.xRateLimitHeaders;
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
    charges.add(checked);
    const held = [...charges.retaken.splice(0), checked].filter((one) => one.decision.limits.some(({ lease }) => lease));
    for (const one of held) this.#holdSlots(one, message, response);
    // Only a node of an older release answers with more than maxDelayMs.
    if (decision.delayMs > 0) await sleep(Math.min(decision.delayMs, this.#maxDelayMs));
    if (held.length > 0 && hasEnded(message, response)) return drop(response); // Nobody waits for its work.
    if (this.#options.report) this.#reportOutcome(checked, charges, message, response);
    if (decision.refundable && !charges.isRefundDue) {
      charges.isRefundDue = true;
      onDelivery(message, response, (status) => {
        charges.refund(this.client.session, status);
      });
    }
    return { action: "pass", decision, headers: responseHeaders(decision, charges) };
  }

  #joined(routes: readonly Route<Request>[]): Route<Request> {
    return routes.length > 0 ? join([this.#default, ...routes]) : this.#default;
  }

  /** The functions may need the user that authentication has refused. The request is then checked without them. */
  async #evaluated(request: Request): Promise<Route<Request>> {
    const { identify, limits, cost } = this.#default;
    try {
      const identity = typeof identify === "function" ? await identify(request) : identify;
      if (identity === null) return { identify: () => null };
      return { identify: identity, limits, cost: typeof cost === "function" ? requireCost(await cost(request)) : cost };
    } catch {
      return { limits };
    }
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

  async #check({ attributes, paths, invalid }: Reading, { cost, limits }: CostOptions, charges: Charges): Promise<Checked> {
    if (this.#releases.size > 0) await this.#releases.get(attributes.ip);
    const { session } = this.client;
    const options = { cost, limits, maxDelayMs: this.#maxDelayMs };
    const ask = async (path: Attributes[string], readings?: Fields) => {
      const params = checkParams(Object.assign({}, attributes, { path }), options);
      try {
        return await charges.check(session, Object.assign(params, readings, { invalid_attributes: invalid }));
      } catch (error) {
        // An older node cannot tell whether a limit uses the attribute.
        const isOlder = invalid && error instanceof HeadroomError && unknownKey(error) === "invalid_attributes";
        throw isOlder ? invalidArgument(Object.values(invalid)[0]) : error;
      }
    };
    return session.observe("check", { attributes }, () =>
      paths ? new Spellings(this.routing, session, ask).check(paths) : ask(attributes.path),
    );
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
    const request = { attributes: { ...charges.attributes }, full_path: params.full_path };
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

function refuse(decision: Decision, charges: Charges): Verdict {
  return { action: "refuse", ...denial(decision, responseHeaders(decision, charges)) };
}

/** No handler will end the response, which is what the request's slots wait for. */
function drop(response: ServerResponse): Verdict {
  if (!response.writableEnded) response.destroy();
  return { action: "drop" };
}
