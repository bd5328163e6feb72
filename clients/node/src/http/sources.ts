/** Where the middleware finds an attribute: in a header, the query, a cookie or a bearer token. */

import { isUtf8 } from "node:buffer";
import { invalidArgument } from "../errors.js";
import { percentDecode, type Raw, toRaw, trimBlanks } from "./values.js";

/** A text is a header's name. */
export type Source = string | { header: string } | { query: string } | { cookie: string } | { bearer: true };
export type Sources = Source | readonly Source[] | null;

export interface Head {
  url?: Raw;
  rawHeaders: Raw[];
  /** What the application reads. Authentication may have changed it, and a serverless adapter sets nothing else. */
  headers: Readonly<Record<string, unknown>>;
}

export interface ParsedSource {
  kind: keyof typeof CONFLICTS;
  name: Raw;
}

const DECODED_BYTES_MAX = 8192;
export const REQUEST_LINE = ["method", "path", "host"];
const CONFLICTS = {
  header: "a header has several values, or is misspelt",
  query: "a query parameter has several values",
  cookie: "a cookie has several values",
  bearer: "a header has several bearer tokens",
};

export function parseSources(attribute: string, sources: Sources): ParsedSource[] {
  const parsed = [sources ?? []].flat().filter(Boolean).map((source) => parseSource(attribute, source));
  const takesOneHeader = attribute === "ip" || REQUEST_LINE.includes(attribute);
  if (takesOneHeader && parsed.some(({ kind }, index) => kind !== "header" || index > 0)) {
    throw new TypeError(`${attribute} is read from one header, which the gateway sets`);
  }
  return parsed;
}

function parseSource(attribute: string, source: Source): ParsedSource {
  const entries = Object.entries<unknown>(typeof source === "string" ? { header: source } : source);
  const [kind, name] = entries.length === 1 ? entries[0] : [];
  if (kind === "bearer" && name === true) return { kind, name: "authorization" };
  if (typeof name === "string" && name !== "") {
    if (kind === "header") return { kind, name: name.toLowerCase() };
    if (kind === "query" || kind === "cookie") return { kind, name: toRaw(name) };
  }
  const forms = "a header's name, { query: NAME }, { cookie: NAME } or { bearer: true }";
  throw new TypeError(`a source of ${attribute} is ${forms}, not ${JSON.stringify(source)}`);
}

/** The value of the first source that is present. Two different values in any source are an error. */
export function firstValue(head: Head, attribute: string, sources: ParsedSource[]): Raw | undefined {
  return sources.map((source) => onlyValue(head, attribute, source)).find(Boolean);
}

/** A header's values that are not empty: its lines as they were sent, unless the application has set or removed it. */
export function headerValues({ headers, rawHeaders }: Head, name: string, spelling = lowerCase): Raw[] {
  const isMatch = (key: string) => key === name || (key.length === name.length && spelling(key) === spelling(name));
  const keys = Object.keys(headers).filter(isMatch);
  if (keys.length === 0) return [];

  const linesOf = new Map<string, Raw[]>();
  for (const key of keys) linesOf.set(key, []);
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i].length === name.length) linesOf.get(lowerCase(rawHeaders[i]))?.push(rawHeaders[i + 1]);
  }
  const values: Raw[] = [];
  for (const [key, lines] of linesOf) {
    const value = headers[key];
    // Of several lines, Node keeps the first or joins them.
    const isAsSent = value === lines[0] || value === lines.join(key === "cookie" ? "; " : ", ");
    values.push(...(isAsSent ? lines : [value ?? []].flat().map(assignedValue)));
  }
  return values.map(trimBlanks).filter(Boolean);
}

/** The application may assign text, or the bytes that it has found in another header. */
function assignedValue(value: unknown): Raw {
  const text = String(value);
  return /^[^\u0100-\uffff]*$/.test(text) && isUtf8(Buffer.from(text, "latin1")) ? text : toRaw(text);
}

function lowerCase(name: string): string {
  return name.toLowerCase();
}

/** Servers in the style of CGI turn every sign in a name into "_", so X_Api_Key is X-Api-Key to them. */
function cgiName(name: string): string {
  return name.toLowerCase().replace(/[^a-z0-9]/g, "_");
}

function onlyValue(head: Head, attribute: string, source: ParsedSource): Raw | undefined {
  const { kind, name } = source;
  const values = allValues(head, attribute, source).filter(Boolean);
  if (values.length === 0) return undefined;
  // A gateway that removes a client's X-Plan leaves its X_Plan, so only an API key may be spelt otherwise.
  const isMisspelt = kind === "header" && attribute !== "api_key" && headerValues(head, name).length === 0;
  if (isMisspelt || values.some((value) => value !== values[0])) throw invalidArgument(`${CONFLICTS[kind]}: "${name}"`);
  return kind === "query" || kind === "cookie" ? values[0].slice(0, DECODED_BYTES_MAX) : values[0];
}

function allValues(head: Head, attribute: string, { kind, name }: ParsedSource): Raw[] {
  switch (kind) {
    case "header":
      return headerValues(head, name, REQUEST_LINE.includes(attribute) ? lowerCase : cgiName);
    case "bearer":
      return headerValues(head, name).map((line) => /^bearer[ \t]+(.*)/is.exec(line)?.[1] ?? "");
    case "query":
      return valuesNamed(name, queryOf(head).split("&"), formDecode).map(formDecode);
    case "cookie":
      return valuesNamed(name, headerValues(head, "cookie").join(";").split(";"), trimBlanks).map(cookieDecode);
  }
}

function queryOf({ url = "" }: Head): Raw {
  return /^[^?#]*\?([^#]*)/.exec(url)?.[1] ?? "";
}

function valuesNamed(name: Raw, pairs: Raw[], readName: (raw: Raw) => Raw): Raw[] {
  return pairs.flatMap((pair) => {
    const at = pair.indexOf("=");
    return at >= 0 && readName(pair.slice(0, at)) === name ? [pair.slice(at + 1)] : [];
  });
}

function formDecode(raw: Raw): Raw {
  return percentDecode(raw.replaceAll("+", " "));
}

function cookieDecode(padded: Raw): Raw {
  const raw = trimBlanks(padded);
  if (!/^".*"$/s.test(raw)) return percentDecode(raw);
  return raw.slice(1, -1).replace(/\\[0-3][0-7]{2}|\\.|%[0-9a-f]{2}/gis, (escape) => {
    if (escape.startsWith("%")) return percentDecode(escape);
    return escape.length === 2 ? escape[1] : String.fromCharCode(parseInt(escape.slice(1), 8));
  });
}
