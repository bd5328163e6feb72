/** Lets a refusal take the place of an answer at the moment at which the application writes it. */

import { type OutgoingHttpHeader, type ServerResponse, STATUS_CODES } from "node:http";
import type { Readable } from "node:stream";
import type { Refusal } from "./refusal.js";

const OUTPUTS = ["writeHead", "flushHeaders", "write", "end"] as const;
type Outputs = Record<(typeof OUTPUTS)[number], (...parameters: unknown[]) => unknown>;

/** A browser needs these to let a script read the refusal. */
const CORS_HEADER = /^(access-control-|vary$)/;

/** The response, or a framework's object that collects headers for it. */
export interface HeaderSource {
  getHeaders(): Record<string, OutgoingHttpHeader | undefined>;
}

/**
 * Calls `decide` with the status when the application first writes to the response. A refusal that it returns is sent
 * in place of all that the application writes, with only the headers that are set now and those of CORS.
 *
 * Nothing here may wait. Frameworks and applications run further handlers for as long as a response seems unsent.
 */
export function onFirstOutput(
  response: ServerResponse,
  source: HeaderSource,
  decide: (status: number) => Refusal | undefined,
): void {
  const outputs = response as unknown as Outputs;
  const originals = Object.fromEntries(OUTPUTS.map((name) => [name, outputs[name].bind(response)])) as Outputs;
  const earlierHeaders = source.getHeaders();
  let state: "unwritten" | "deciding" | "open" | "replaced" = "unwritten";
  let piped: Partial<Readable> | undefined;
  response.once("pipe", (stream) => (piped = stream));

  /** `decide` calls the application's hooks. What they write is dropped. */
  const decideOnce = (status: number) => {
    state = "deciding";
    try {
      return decide(status);
    } finally {
      state = "open";
    }
  };

  const replace = ({ status, headers, body }: Refusal) => {
    const kept = Object.entries(source.getHeaders()).filter(([name]) => name in earlierHeaders || CORS_HEADER.test(name));
    for (const name of response.getHeaderNames()) response.removeHeader(name);
    for (const [name, value] of [...kept, ...Object.entries(headers)]) {
      if (value !== undefined) response.setHeader(name, value);
    }
    response.setHeader("Content-Length", body.length);
    if (response.req.httpVersionMajor === 1) response.statusMessage = STATUS_CODES[status] ?? "";
    response.statusCode = status;
    originals.writeHead(status);
    originals.end(body);
    state = "replaced";
    response.once("close", () => piped?.destroy?.());
  };

  for (const name of OUTPUTS) {
    outputs[name] = (...parameters) => {
      if (state === "unwritten") {
        const refusal = decideOnce(name === "writeHead" ? Number(parameters[0]) : response.statusCode);
        if (refusal) replace(refusal);
      }
      if (state === "open") return originals[name](...parameters);
      const callback = parameters.at(-1);
      if (typeof callback === "function") process.nextTick(callback);
      return name === "write" ? false : response;
    };
  }
}
