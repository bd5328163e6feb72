/** The attributes of an HTTP request. */

import type { IncomingMessage } from "node:http";
import { hasCode } from "../errors.js";
import type { Attributes } from "../options.js";
import { pathOf } from "./path.js";
import { Proxies } from "./proxies.js";
import { firstValue, headerValues, parseSources, REQUEST_LINE } from "./sources.js";
import type { Head, ParsedSource, Sources } from "./sources.js";
import { type Raw, toHost, toRaw, toValue } from "./values.js";

const REASON_BYTES_MAX = 200;

/** What `identify` returns. An object, such as a database's id, stands for the text of its own `toString`. */
export type Identity = Readonly<Record<string, Attributes[string] | object>>;

/** A request as the framework presents it. */
export interface Target extends Pick<Head, "headers"> {
  /** The target as it was sent. */
  sent: Raw;
  /** The path that the application routes on. */
  path: Raw;
  /** The path with the mount or prefix of the application. */
  fullPath: Raw;
  /** The URL that the application takes its query from. */
  url: Raw;
}

export interface Reading {
  attributes: Attributes;
  /** The routed and the full path, unless `identify` has given the attribute. */
  paths?: readonly [Raw, Raw];
  /** Why an attribute cannot be read. That refuses the request only if a limit or a rule uses the attribute. */
  invalid?: Record<string, string>;
}

export class RequestReader {
  readonly #proxies: Proxies;
  readonly #ipHeader: string;
  readonly #sources: [string, ParsedSource[]][];

  constructor(attributes?: Readonly<Record<string, Sources>>, trustedProxies?: readonly string[]) {
    const { ip, ...sources } = { ip: "X-Forwarded-For", api_key: "X-Api-Key", ...attributes };
    this.#proxies = new Proxies(trustedProxies);
    this.#ipHeader = parseSources("ip", ip).at(0)?.name ?? "";
    this.#sources = Object.entries(sources).map(([name, source]) => [name, parseSources(name, source)]);
  }

  /** The client's address, as in the attribute `ip` unless `identify` gives that. */
  address({ rawHeaders }: IncomingMessage, peer: string | undefined, { url, headers }: Target): Attributes[string] {
    return this.#proxies.client(peer, headerValues({ url, headers, rawHeaders }, this.#ipHeader));
  }

  read(message: IncomingMessage, peer: string | undefined, target: Target, identity: Identity | undefined): Reading {
    const identified = identifiedAttributes(identity);
    const head = { url: target.url, headers: target.headers, rawHeaders: message.rawHeaders };
    // The request line is the application's own. Headers such as X-Forwarded-Uri would let a client forge it.
    const authority = headerValues(head, ":authority").at(0) ?? headerValues(head, "host").at(-1) ?? "";
    const attributes: Record<string, Attributes[string]> = {
      ip: this.address(message, peer, target),
      method: toValue(message.method ?? "").toUpperCase(),
      host: toHost(authority),
    };
    const reading: Reading = { attributes, paths: [target.path, target.fullPath], invalid: undefined };
    for (const [name, sources] of this.#sources) {
      if (Object.hasOwn(identified, name)) continue;
      let value: Raw | undefined;
      try {
        value = firstValue(head, name, sources);
      } catch (error) {
        if (REQUEST_LINE.includes(name) || !hasCode(error, "INVALID_ARGUMENT")) throw error;
        (reading.invalid ??= {})[name] = error.message.replace(/[^ -~]/g, "?").slice(0, REASON_BYTES_MAX);
      }
      if (!value) continue;
      if (name === "path") reading.paths = [pathOf(value), pathOf(value)];
      else if (name === "host") attributes.host = toHost(value);
      else attributes[name] = name === "method" ? toValue(value).toUpperCase() : toValue(value);
    }
    Object.assign(attributes, identified);
    if ("path" in identified) reading.paths = undefined;
    return reading;
  }
}

export function requireIdentity(identity: unknown): Identity {
  if (identity === undefined || identity === false) return {};
  const type = Object.prototype.toString.call(identity);
  if (type !== "[object Object]") throw new TypeError(`identify returns an object such as { user: 17 }, not ${type}`);
  return identity as Identity;
}

function identifiedAttributes(identity: unknown): Attributes {
  return Object.fromEntries(Object.entries(requireIdentity(identity)).map(([name, value]) => [name, valueOf(name, value)]));
}

function valueOf(name: string, value: Identity[string]): Attributes[string] {
  if (value == null || typeof value === "boolean" || Number.isSafeInteger(value)) return value as Attributes[string];
  // As text, two binary ids could be the same.
  if (value instanceof Uint8Array) return toValue(Buffer.from(value).toString("latin1"));
  const hasText = !["function", "symbol"].includes(typeof value) && !Array.isArray(value);
  const text = hasText ? (value as { toString?: () => unknown }).toString?.() : undefined;
  if (typeof text !== "string" || (typeof value === "object" && text.startsWith("[object "))) {
    const type = Object.prototype.toString.call(value);
    throw new TypeError(`identify has returned ${type} as the attribute ${JSON.stringify(name)}, which needs a text`);
  }
  return toValue(toRaw(text));
}
