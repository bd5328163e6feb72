/** The arguments of the client, and their form in the protocol. */

import type { ConnectionOptions } from "node:tls";
import type { Decision } from "./decision.js";
import type { HeadroomError } from "./errors.js";
import type { Fields } from "./rpc/shape.js";

export interface ClientOptions {
  /** The RPC addresses of one region's nodes, as a list or separated by commas. Default: "127.0.0.1:7400". */
  nodes?: string | readonly string[];
  /** The deadline of a call, with all its retries. Default: 2000 for a decision, and 5000 for the rest. */
  timeoutMs?: number;
  /** When no node can answer: admit, deny, or throw a HeadroomError. Default: "open". */
  fail?: "open" | "closed" | "throw";
  token?: string;
  /** True trusts Node's certificate authorities. For your own, give `{ ca }`. */
  tls?: boolean | ConnectionOptions;
  /** Send each check to the listed node that owns its counters. Default: true. */
  direct?: boolean;
  /** Repeat a denial without asking, for as long as the node permits: 250 ms at most. Default: true. */
  rememberDenials?: boolean;
  /** Gets a warning of each kind at most every 5 s. Default: console. */
  logger?: { warn(message: string): void };
  /** Called in the caller's context for each decision, and for each other call that fails. Its errors are logged. */
  onEvent?: (event: Event) => unknown;
}

/** A decision or a failure. A decision that `fail` or a full node has made has an `error` too. */
export interface Event {
  /** The protocol's method, such as "check". */
  readonly method: string;
  /** They may be secrets, such as API keys. */
  readonly attributes: Attributes;
  readonly decision?: Decision;
  readonly error?: HeadroomError;
  readonly durationMs: number;
}

/** What limits know of a request. One that is null or undefined is absent. */
export type Attributes = Readonly<Record<string, string | number | bigint | boolean | null | undefined>>;

export interface Abortable {
  /** Rejects the call at once, with the signal's reason. */
  signal?: AbortSignal;
}

export interface Selection extends Abortable {
  /** The only limits that apply. */
  limits?: readonly string[];
}

export interface CostOptions extends Selection {
  /** Default: 1. */
  cost?: number;
}

export interface ChargeOptions extends CostOptions {
  /** The client's own retries need none. Give one to get the same answer when you repeat the call within a minute. */
  id?: string;
}

export interface RefundOptions extends ChargeOptions {
  /** The time since the charge. With it, nothing is credited to a later window. */
  ageMs?: number;
}

export interface CheckOptions extends ChargeOptions {
  /** Charge nothing. */
  peek?: boolean;
  /** Buckets admit with a `delayMs` of up to this, which the caller waits out. */
  maxWaitMs?: number;
  /** Bounds the delay of leaky buckets alone. */
  maxDelayMs?: number;
  /** A second reading of the attribute `path`. */
  otherPath?: string;
}

export interface ThrottleOptions extends Pick<CheckOptions, "cost" | "id" | "peek" | "maxWaitMs" | "signal"> {
  burst?: number;
  algorithm?: "token_bucket" | "gcra" | "leaky_bucket" | "fixed_window" | "sliding_window" | "sliding_log";
  /** When a fixed window begins. Default: "clock". */
  starts?: "clock" | "first_use";
  /** The method's other parameters, as the protocol names them. */
  params?: Fields;
}

export function wholeMs(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : Math.round(ms);
}

export function presentAttributes(attributes: Attributes): Fields {
  // A text or a Map would pass for attributes that no limit has, and be admitted.
  const type = Object.prototype.toString.call(attributes);
  if (type !== "[object Object]") throw new TypeError(`attributes is an object such as { api_key: "k1" }, not ${type}`);
  const present: Fields = {};
  for (const [name, value] of Object.entries(attributes)) {
    if (value != null) present[name] = typeof value === "bigint" ? value.toString() : value;
  }
  return present;
}

export function selectionParams(attributes: Attributes, { limits }: Selection): Fields {
  const present = presentAttributes(attributes);
  // For an anonymous visitor, rules and limits without a key still apply, but nodes refuse an empty map.
  if (Object.keys(present).length === 0) present.no_attributes = true;
  return { attributes: present, limits };
}

export function checkParams(attributes: Attributes, options: CheckOptions): Fields {
  const selection = selectionParams(attributes, options);
  return {
    // V8 is slow with an object that starts as a spread and then gains keys.
    attributes: selection.attributes,
    limits: selection.limits,
    cost: options.cost,
    peek: options.peek,
    id: options.id,
    max_wait_ms: wholeMs(options.maxWaitMs),
    max_delay_ms: wholeMs(options.maxDelayMs),
    other_path: options.otherPath,
    windows: true,
  };
}
