/** What the application declares of its requests: for all of them, and for those of a route. */

import { inspect } from "node:util";
import { type Identity, requireIdentity } from "./attributes.js";

const LIMITS_MAX = 32;

export interface Route<Request> {
  /** Further attributes, such as the signed-in user's plan, or a function for them. Null leaves the request unchecked. */
  identify?: Identity | ((request: Request) => Identity | null | Promise<Identity | null>);
  /** The only limits that apply. Those that the middleware and a route name add up. */
  limits?: readonly string[];
  /** Default: 1. A route's cost takes the place of the middleware's. */
  cost?: number | ((request: Request) => number | Promise<number>);
}

function isCost(cost: unknown): cost is number {
  return typeof cost === "number" && Number.isSafeInteger(cost) && cost >= 0;
}

export function requireCost(cost: unknown): number {
  if (isCost(cost)) return cost;
  throw new RangeError(`cost is a whole number of at least 0, not ${inspect(cost)}`);
}

function requireLimits(limits: unknown): void {
  const isName = (name: unknown) => typeof name === "string" && /^[\w.-]{1,64}$/.test(name);
  if (Array.isArray(limits) && limits.length > 0 && limits.length <= LIMITS_MAX && limits.every(isName)) return;
  throw new TypeError(`limits is a list of 1 to ${LIMITS_MAX} names, not ${inspect(limits)}`);
}

export function requireRoute<Request>({ identify, limits, cost, ...others }: Route<Request>): Route<Request> {
  for (const name of Object.keys(others)) throw new TypeError(`a route takes cost, limits and identify, not "${name}"`);
  if (limits !== undefined) requireLimits(limits);
  if (cost !== undefined && typeof cost !== "function") requireCost(cost);
  return { identify, limits, cost };
}

/** What the functions of a route have returned for a request. */
export interface Terms {
  identity?: Identity | null;
  limits?: readonly string[];
  cost?: number;
}

/**
 * For a request that may have no user yet, which the functions may need: one that fails is left out. The result is a
 * promise only if a function returns one.
 */
export function evaluate<Request>({ identify, limits, cost }: Route<Request>, request: Request): Terms | Promise<Terms> {
  const results = [identify, cost].map((option): unknown => {
    try {
      return typeof option === "function" ? option(request) : option;
    } catch {
      return undefined;
    }
  });
  const termsOf = ([identity, cost]: unknown[]): Terms => ({
    identity: identity as Terms["identity"],
    limits,
    cost: isCost(cost) ? cost : undefined,
  });
  if (!results.some((result) => typeof (result as Partial<Promise<unknown>> | null)?.then === "function")) {
    return termsOf(results);
  }
  return Promise.all(results.map((result) => Promise.resolve(result).catch(() => undefined))).then(termsOf);
}

/** Of declarations from the outside in, limits and attributes add up, and the last cost counts. */
export function join<Request>(routes: readonly Route<Request>[]): Route<Request> {
  const limits = [...new Set(routes.flatMap((route) => route.limits ?? []))];
  return {
    limits: limits.length > 0 ? limits : undefined,
    cost: routes.reduce<Route<Request>["cost"]>((outer, { cost }) => cost ?? outer, undefined),
    async identify(request) {
      const all = {};
      for (const { identify } of routes) {
        const identity = typeof identify === "function" ? await identify(request) : identify;
        if (identity === null) return null;
        Object.assign(all, requireIdentity(identity));
      }
      return all;
    },
  };
}
