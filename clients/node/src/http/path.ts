/** The attribute `path`, by the rules of "Paths" in docs/reference/http.md. */

import { invalidArgument } from "../errors.js";
import { percentDecode, type Raw, toValue, VALUE_BYTES_MAX } from "./values.js";

const PLAIN = /^(?:\/[\w~-][\w~.-]*)*\/?$/;
const ABSOLUTE = /^https?:\/\/(?:[\w.-]+|\[[\da-f:.]+\])(?::\d*)?(?:\/[\w.~%/!$&()*+,;=:@-]*(?:\?|$)|$)/i;
const ESCAPE = /%((?:25)*)([0-9a-f]{2})/gi;
const SEPARATOR = /([/\\]|%(?:25)*(?:2f|5c))/i;
// eslint-disable-next-line no-control-regex -- Control characters are what it looks for.
const CONTROL = /[\x00-\x1f\x7f]|%00/;

/**
 * Node's HTTP parser accepts more targets than HTTP allows, and routers guess at those: Express takes both
 * `//a@b/login#` and `http://h/api\login` to a route.
 */
export function isWellFormed(target: Raw): boolean {
  return !/[\s#]/.test(target) && (target.startsWith("/") || target === "*" || ABSOLUTE.test(target));
}

/** The path of a request target, without the query and, of an absolute URL, the scheme and host. */
export function pathOf(target: Raw): Raw {
  return /^(?:[a-z]+:\/\/[^/?#]*)?([^?#]*)/i.exec(target)?.[1] ?? "";
}

/** What follows as many segments as `prefix` has. They are counted, since a prefix may have parameters. */
export function below(prefix: string, path: Raw): Raw {
  const count = prefix.split("/").filter(Boolean).length;
  return count === 0 ? path : path.replace(new RegExp(`^(?:/+[^/]+){1,${count}}`), "");
}

/**
 * Without parameters, repeated slashes and dot segments, and with escapes decoded. With `keepsDots`, ".." is a name.
 * Throws for a path that servers take to different routes.
 */
export function normalPath(path: Raw, keepsDots = false): string {
  if (path && path.length <= VALUE_BYTES_MAX && PLAIN.test(path)) return path;
  if (CONTROL.test(path)) throw unclear("a control character");
  const names: Raw[] = [];
  const parts = path.split(SEPARATOR);
  let isAmbiguous = [...path.matchAll(ESCAPE)].some(([, more, digits]) => isEncodedTwice(more, digits));
  let goesUp = false;
  let endsInName = false;
  for (let i = 0; i < parts.length; i += 2) {
    const [encoded, ...parameters] = parts[i].split(";");
    const separator = parts.at(i + 1);
    const isOddSeparator = separator !== undefined && separator !== "/";
    const name = encoded.replace(ESCAPE, decodeEscape);
    if (CONTROL.test(name.slice(0, 1) + name.slice(-1))) throw unclear("a control character");
    if (parameters.length > 0 && isOddSeparator) throw unclear("an encoded slash or a backslash after a semicolon");
    endsInName = name !== "" && name !== "." && (keepsDots || name !== "..");
    isAmbiguous ||= isOddSeparator || (parameters.length > 0 && !endsInName);
    isAmbiguous ||= separator !== undefined && name === "" && names.length > 0;
    if (endsInName) {
      names.push(name);
    } else if (name === "..") {
      goesUp = true;
      names.pop();
    }
  }
  if (goesUp && isAmbiguous) throw unclear('".." and segments that servers split differently');
  return toValue(`/${(endsInName ? names : [...names, ""]).join("/")}`.slice(0, VALUE_BYTES_MAX));
}

/** As a server reads it that normalizes nothing: escapes but those of slashes and backslashes are decoded once. */
export function literalPath(path: Raw): string {
  return toValue(percentDecode(path.replace(/%(?=2f|5c)/gi, "%25")).slice(0, VALUE_BYTES_MAX) || "/");
}

/** Only a byte that can spell a route counts. Others stay encoded once, as in a URL within a path. */
function isEncodedTwice(more: string, digits: string): boolean {
  return more !== "" && /[\w~./\\-]/.test(percentDecode(`%${digits}`));
}

function decodeEscape(escape: string, more: string, digits: string): Raw {
  return percentDecode(isEncodedTwice(more, digits) ? `%${digits}` : escape);
}

function unclear(cause: string): Error {
  return invalidArgument(`the path has ${cause}`);
}
