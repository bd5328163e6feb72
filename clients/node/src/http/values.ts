/**
 * Parts of an HTTP request as attribute values. They equal forward auth's byte for byte, so that a client has the same
 * counters at a gateway and in the middleware.
 */

import { isUtf8 } from "node:buffer";
import { hexHash } from "../siphash.js";

/** A string with one character for each byte, as Node gives the target and the headers of a request. */
export type Raw = string;

export const VALUE_BYTES_MAX = 1024;
/** It leaves room for "#" and the hash. */
const START_BYTES_MAX = VALUE_BYTES_MAX - 33;
const PRINTABLE = /^[ -~]*$/;

export function toRaw(text: string): Raw {
  return PRINTABLE.test(text) ? text : Buffer.from(text).toString("latin1");
}

/** Any bytes as a valid value. What is too long or no text becomes its start, "#" and a hash of the whole. */
export function toValue(raw: Raw): string {
  if (raw.length <= VALUE_BYTES_MAX && PRINTABLE.test(raw)) return raw;
  const bytes = Buffer.from(raw, "latin1");
  if (bytes.length <= VALUE_BYTES_MAX && isText(bytes)) return bytes.toString();
  let end = START_BYTES_MAX;
  while (end > START_BYTES_MAX - 3 && (bytes[end] & 0xc0) === 0x80) end--; // The cut is not within a character.
  const start = bytes.subarray(0, end);
  return `${isText(start) ? start.toString() : escape(start)}#${hexHash(bytes)}`;
}

function isText(bytes: Buffer): boolean {
  return !bytes.includes(0) && isUtf8(bytes);
}

function escape(bytes: Buffer): string {
  let escaped = "";
  for (const byte of bytes) {
    if (escaped.length + 3 > START_BYTES_MAX) break;
    const digits = byte.toString(16).toUpperCase().padStart(2, "0");
    escaped += byte > 0 && byte < 0x80 ? String.fromCharCode(byte) : `%${digits}`;
  }
  return escaped;
}

/** In lower case, without the port and final dots. */
export function toHost(authority: Raw): string {
  const name = /^(?:\[[^\]]*\]?|[^:]*)/.exec(authority)?.[0] ?? "";
  let end = name.length;
  while (name[end - 1] === ".") end--;
  return toValue(name.slice(0, end)).replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

export function percentDecode(raw: Raw): Raw {
  return raw.replace(/%([0-9a-f]{2})/gi, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
}

/** Without spaces and tabs at its ends. `trim` would also take the byte 0xA0 of a UTF-8 character. */
export function trimBlanks(raw: Raw): Raw {
  let start = 0;
  let end = raw.length;
  while (raw[start] === " " || raw[start] === "\t") start++;
  while (end > start && (raw[end - 1] === " " || raw[end - 1] === "\t")) end--;
  return raw.slice(start, end);
}
