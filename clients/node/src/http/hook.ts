/** The option `onRefusal`, with which an application answers a denial in its own words. */

import { validateHeaderName, validateHeaderValue } from "node:http";
import { inspect } from "node:util";
import type { Decision } from "../decision.js";
import type { Refusal } from "./refusal.js";

export interface RefusalResponse {
  /** From 300 to 599. */
  status: number;
  /** They replace the rate limit headers of the same name. */
  headers?: Readonly<Record<string, string>>;
  /** Text and bytes are sent as they are, and an object as JSON. */
  body?: string | object;
}

type Result = RefusalResponse | null | undefined;

export type OnRefusal<Request> = (decision: Decision, request: Request) => Result | Promise<Result>;

const FRAMING_HEADERS = new Set(["content-length", "transfer-encoding"]);

/** An outage or a full node must not tell a customer to pay. */
export function isForHook({ allowed, degraded, reason }: Decision): boolean {
  return !allowed && !degraded && reason !== "full";
}

/** The hook's response with the headers of the usual one. It throws if that could not be sent. */
export function refusalOf(result: Result, usual: Refusal): Refusal {
  if (result === undefined || result === null) return usual;
  const { status, headers = {}, body = "" } = result;
  if (!Number.isInteger(status) || status < 300 || status > 599) {
    throw new TypeError(`it must return { status, headers, body } with a status from 300 to 599, not ${inspect(status)}`);
  }
  const [contentType, bytes] = encode(body);
  const own = Object.entries(headers).filter(([name]) => !FRAMING_HEADERS.has(name.toLowerCase()));
  for (const [name, value] of own) {
    validateHeaderName(name);
    validateHeaderValue(name, value);
  }
  const ownNames = new Set(own.map(([name]) => name.toLowerCase()));
  const defaults = { ...usual.headers, "Content-Type": contentType };
  const kept = Object.entries(defaults).filter(([name]) => !ownNames.has(name.toLowerCase()));
  return { status, headers: Object.fromEntries([...kept, ...own]), body: bytes };
}

function encode(body: string | object): [contentType: string, bytes: Buffer] {
  if (typeof body === "string") return ["text/plain; charset=utf-8", Buffer.from(body)];
  if (body instanceof Uint8Array) return ["application/octet-stream", Buffer.from(body)];
  return ["application/json", Buffer.from(JSON.stringify(body))];
}
