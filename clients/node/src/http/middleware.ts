/** What the middleware of every framework does. */

import type { IncomingMessage, ServerResponse } from "node:http";
import { Client } from "../client.js";
import { type Decision, FULL, withoutNode } from "../decision.js";
import { hasCode, HeadroomError } from "../errors.js";
import { Lease } from "../lease.js";
import type { Attributes, ClientOptions } from "../options.js";
import { sleep } from "../time.js";
import { hasEnded, onEnd, onStatus } from "./ending.js";
import { responseHeaders } from "./headers.js";
import { isWellFormed, literalPath, normalPath, pathOf } from "./path.js";
import { Proxies } from "./proxies.js";
import { badRequest, denial, MALFORMED, type Refusal } from "./refusal.js";
import { firstValue, headerValues, type ParsedSource, parseSources, type Sources } from "./sources.js";
import { type Raw, toHost, toRaw, toValue } from "./values.js";

export interface SharedClient extends ClientOptions {
  /** A client that your handlers use too, in place of the options for a new one. */
  client?: Client;
}

export interface MiddlewareOptions<Request> extends SharedClient {
  /** More attributes, or other sources for a default one. Of a list the first that is present counts. */
  attributes?: Readonly<Record<string, Sources>>;
  /** Returns further attributes, such as the signed-in user's plan, or null to leave the request unchecked. */
  identify?: (request: Request) => Attributes | null | Promise<Attributes | null>;
  /** Addresses, networks, "loopback" and "private", whose X-Forwarded-For is believed. `[]` ignores that header. */
  trustedProxies?: readonly string[];
  /** The longest wait for a leaky bucket. A request with a longer delay is denied. Default: 5000. */
  maxDelayMs?: number;
  /** Also send X-RateLimit-Limit, -Remaining and -Reset. */
  xRateLimitHeaders?: boolean;
  /** Tell breakers and penalties the status of each admitted request. */
  report?: boolean;
}

/** Which spellings of a path the application's router tells apart. */
export interface Routing {
  caseSensitive: boolean;
  /** A trailing slash makes another route. */
  strict: boolean;
}

/** A request's target: as it was sent, and the path and URL that the application takes its route and query from. */
export interface Target {
  sent: Raw;
  path: Raw;
  url: Raw;
}

export type Verdict =
  | { action: "pass"; decision?: Decision; headers: Record<string, string> }
  | ({ action: "refuse" } & Refusal)
  | { action: "drop" };

interface Checked {
  attributes: Attributes;
  decision: Decision;
}

export function clientOf({ client, ...options }: SharedClient): Client {
  if (!client) return new Client(options);
  for (const name of Object.keys(options)) throw new TypeError(`"${name}" is no option beside a shared client`);
  return client;
}

export class Middleware<Request> {
  readonly client: Client;
  readonly #options: Pick<MiddlewareOptions<Request>, "identify" | "xRateLimitHeaders" | "report">;
  readonly #maxDelayMs: number;
  readonly #proxies: Proxies;
  readonly #ipHeader: string;
  readonly #sources: [string, ParsedSource[]][];
  /** The releases under way, by `ip`. A client's next request waits for them, or it could find its own slot taken. */
  readonly #releases = new Map<unknown, Promise<void>>();

  constructor(
    options: MiddlewareOptions<Request>,
    private readonly routing: Routing,
  ) {
    const { attributes, identify, trustedProxies, maxDelayMs = 5000, xRateLimitHeaders, report, ...others } = options;
    // A bad parameter would make every request a 400.
    if (!(maxDelayMs >= 0 && maxDelayMs <= 60_000)) throw new RangeError(`maxDelayMs is 0 to 60000, not ${maxDelayMs}`);
    const { ip, ...sources } = { ip: "X-Forwarded-For", api_key: "X-Api-Key", ...attributes };
    this.#options = { identify, xRateLimitHeaders, report };
    this.#maxDelayMs = maxDelayMs;
    this.#proxies = new Proxies(trustedProxies);
    this.#ipHeader = parseSources("ip", ip).at(0)?.name ?? "";
    this.#sources = Object.entries(sources).map(([name, source]) => [name, parseSources(name, source)]);
    this.client = clientOf(others);
  }

  /** The verdict "drop" is for a client that has hung up. */
  async admit(request: Request, message: IncomingMessage, response: ServerResponse, target: Target): Promise<Verdict> {
    const { socket } = message;
    const peer = socket.remoteAddress;
    // A connection that was reset has no peer any more. It must not be trusted like a Unix socket.
    if (!peer && (socket.destroyed || socket.localAddress)) return { action: "drop" };
    const identified = await this.#options.identify?.(request);
    if (identified === null) return { action: "pass", headers: {} };
    if (!isWellFormed(target.sent)) return { action: "refuse", ...MALFORMED };
    let checked: Checked;
    try {
      checked = await this.#check(message, peer, target, identified ?? {});
    } catch (error) {
      if (hasCode(error, "INVALID_ARGUMENT")) return { action: "refuse", ...badRequest(error) };
      if (!(error instanceof HeadroomError && error.isOutage)) throw error;
      this.client.session.warn("failing closed", error);
      return this.#refuse(error.code === "RESOURCE_EXHAUSTED" ? FULL : withoutNode(false, error.message));
    }
    const { decision } = checked;
    if (!decision.allowed) return this.#refuse(decision);
    const holdsSlots = decision.limits.some((limit) => limit.lease);
    if (holdsSlots) this.#holdSlots(checked, message, response);
    // Only a node of an older release answers with more than maxDelayMs.
    if (decision.delayMs > 0) await sleep(Math.min(decision.delayMs, this.#maxDelayMs));
    if (holdsSlots && hasEnded(message, response)) return { action: "drop" }; // Its work would run without them.
    if (this.#options.report) this.#reportOutcome(checked, message, response);
    return { action: "pass", decision, headers: responseHeaders(decision, this.#options) };
  }

  #refuse(decision: Decision): Verdict {
    return { action: "refuse", ...denial(decision, responseHeaders(decision, this.#options)) };
  }

  async #check(message: IncomingMessage, peer: string | undefined, target: Target, more: Attributes): Promise<Checked> {
    // The request line is the application's own. Headers such as X-Forwarded-Uri would let a client forge it.
    const authority = headerValues(message, ":authority").at(0) ?? headerValues(message, "host").at(-1) ?? "";
    const attributes: Record<string, Attributes[string]> = {
      ip: this.#proxies.client(peer, headerValues(message, this.#ipHeader)),
      method: toValue(message.method ?? "").toUpperCase(),
      host: toHost(authority),
      path: undefined,
    };
    let { path } = target;
    for (const [name, sources] of this.#sources) {
      const value = firstValue({ url: target.url, rawHeaders: message.rawHeaders }, name, sources);
      if (!value) continue;
      if (name === "path") path = pathOf(value);
      else if (name === "host") attributes.host = toHost(value);
      else attributes[name] = name === "method" ? toValue(value).toUpperCase() : toValue(value);
    }
    for (const [name, value] of Object.entries(more)) {
      attributes[name] = typeof value === "string" ? toValue(toRaw(value)) : value;
    }
    if (this.#releases.size > 0) await this.#releases.get(attributes.ip);
    if ("path" in more) return this.#ask(attributes);

    const checked = await this.#checkSpellings(attributes, path);
    if (!checked.decision.allowed || checked.decision.reason !== "rule") return checked;
    // An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
    const literal = this.#fold(literalPath(path));
    return literal === checked.attributes.path ? checked : this.#ask({ ...attributes, path: literal });
  }

  /**
   * Spellings that reach one route share the counters of one: lower case, without a trailing slash. But a limit that
   * is written for "/getUser" must not miss that path, so a spelling stays if it meets all those limits and more.
   */
  async #checkSpellings(attributes: Attributes, raw: Raw): Promise<Checked> {
    const written = normalPath(raw);
    const withDots = normalPath(raw, true);
    const folded = this.#fold(written);
    if (withDots !== written) return this.#ask({ ...attributes, path: folded }, this.#fold(withDots));
    if (folded !== written) {
      const usual = await this.#askIfCovers(attributes, folded, written);
      if (usual) return usual;
      const own = await this.#askIfCovers(attributes, written, folded);
      if (own) {
        const advice = "set fold_case for the attribute path, and write it without a trailing slash";
        this.client.session.warn(`a limit on ${JSON.stringify(written)} misses other spellings`, advice);
        return own;
      }
    }
    return this.#ask({ ...attributes, path: folded });
  }

  /** The node refuses the check, and charges nothing, if `otherPath` meets a limit that `path` does not. */
  async #askIfCovers(attributes: Attributes, path: string, otherPath: string): Promise<Checked | undefined> {
    try {
      return await this.#ask({ ...attributes, path }, otherPath);
    } catch (error) {
      if (hasCode(error, "INVALID_ARGUMENT")) return undefined;
      throw error;
    }
  }

  #fold(path: string): string {
    const { caseSensitive, strict } = this.routing;
    const cased = caseSensitive ? path : toValue(toRaw(path.toLowerCase()));
    return !strict && cased.length > 1 && cased.endsWith("/") ? cased.slice(0, -1) : cased;
  }

  async #ask(attributes: Attributes, otherPath?: string): Promise<Checked> {
    return { attributes, decision: await this.client.check(attributes, { otherPath, maxDelayMs: this.#maxDelayMs }) };
  }

  #holdSlots({ attributes: { ip }, decision }: Checked, message: IncomingMessage, response: ServerResponse): void {
    const lease = new Lease(this.client.session, decision).keep();
    onEnd(message, response, () => {
      const released = lease.release().then(() => {
        if (this.#releases.get(ip) === released) this.#releases.delete(ip);
      });
      this.#releases.set(ip, released);
    });
  }

  #reportOutcome({ attributes }: Checked, message: IncomingMessage, response: ServerResponse): void {
    const report = (status: number) => {
      void this.client.session.quietly("report an outcome", this.client.report(attributes, status));
    };
    onEnd(message, response, () => {
      onStatus(response, report);
    });
  }
}
