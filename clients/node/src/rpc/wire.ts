/** The messages of MessagePack-RPC. */

import { Decoder, Encoder } from "@msgpack/msgpack";
import { HeadroomError, invalidArgument, messageOf } from "../errors.js";
import type { Fields } from "./shape.js";

const REQUEST_BYTES_MAX = 1 << 20;
/** A node closes the connection on a deeper request, which would fail the other calls on it too. */
const DEPTH_MAX = 16;
const ERROR_LENGTH_MAX = 4096;

// Both keep 64-bit integers as numbers, which is exact: the protocol's integers stay below 2^53.
const encoder = new Encoder({ ignoreUndefined: true, maxDepth: DEPTH_MAX });
const decoder = new Decoder();

export function encodeRequest(msgid: number, method: string, params: Fields): Uint8Array {
  let message: Uint8Array;
  try {
    // A small Buffer comes from a pool. The encoder's own copy would be allocated outside the heap.
    message = Buffer.from(encoder.encodeSharedRef([0, msgid, method, [params]]));
  } catch (error) {
    throw invalidArgument(messageOf(error));
  }
  // The node would close the connection, which looks like an outage.
  if (message.length > REQUEST_BYTES_MAX) throw invalidArgument(`the request is over ${REQUEST_BYTES_MAX} bytes`);
  return message;
}

/** The outcome is the result, or a HeadroomError. Throws if the message is no response. */
export function decodeResponse(message: Buffer): { msgid: number; outcome: unknown } {
  const response = decoder.decode(message);
  if (Array.isArray(response) && response.length === 4) {
    const [type, msgid, error, result] = response as unknown[];
    if (type === 1 && typeof msgid === "number") {
      if (error === null) return { msgid, outcome: result };
      if (typeof error === "string") return { msgid, outcome: parseError(error) };
    }
  }
  throw new TypeError("the message is no response");
}

/** Reads `CODE: message [DETAIL]`. */
export function parseError(error: string): HeadroomError {
  const parts = /^([A-Z_]+): (.*?)(?: \[([A-Z_]+)\])?$/s.exec(error.slice(0, ERROR_LENGTH_MAX));
  const [, code = "INTERNAL", message = "the node's error has no code", detail = ""] = [...(parts ?? [])];
  return new HeadroomError(code, message, detail || releasedDetail(code, message));
}

// Nodes below protocol level 3 send no detail codes. Their texts are released, so these two cannot change.

function releasedDetail(code: string, message: string): string {
  return code === "RESOURCE_EXHAUSTED" && message.includes("to remember") ? "IDS_FULL" : "";
}

/** The parameter that an older node does not know. */
export function unknownKey({ code, message }: HeadroomError): string | undefined {
  return code === "INVALID_ARGUMENT" ? /^(?:requests\[\d+\]: )?unknown key "(\w+)"$/.exec(message)?.[1] : undefined;
}
