import type { Application, NextFunction, Request, RequestHandler, Response } from "express";
import type { Decision } from "./decision.js";
import { holdOutput } from "./http/hold.js";
import { handlersFor, layersOf } from "./http/lookahead.js";
import { type Declarations, Middleware, type MiddlewareOptions, type Routing, type Verdict } from "./http/middleware.js";
import { below, pathOf } from "./http/path.js";
import { requireRoute, type Route } from "./http/route.js";

declare global {
  // eslint-disable-next-line @typescript-eslint/no-namespace -- Express' types are extended in this way.
  namespace Express {
    interface Request {
      headroom?: Decision;
    }
  }
}

/**
 * `caseSensitive` and `strict` are those of `express.Router`, and false by default. Set one only if all your routers
 * have it: they do not inherit the application's settings.
 */
export type ExpressOptions = MiddlewareOptions<Request> & Partial<Routing>;

export interface Limiter extends RequestHandler {
  /** Declares the cost, limits and attributes of a route or router. The check is made at the last declaration. */
  limit(route?: Route<Request>): RequestHandler;
  /** Leaves the requests of a route or router unchecked. */
  exempt: RequestHandler;
}

/** A request on its way to its check. */
interface Visit {
  /** The declarations that it has yet to pass. The last one checks it. */
  ahead: unknown[];
  routes: Route<Request>[];
}

/** Middleware for Express 4 and 5, which checks each request once and answers as forward auth does. */
export function headroom({ caseSensitive = false, strict = false, ...options }: ExpressOptions = {}): Limiter {
  const middleware = new Middleware(options, { caseSensitive, strict });
  const visits = new WeakMap<Request, Visit>();
  const exempt: RequestHandler = (request, _response, next) => {
    const ahead = visits.get(request)?.ahead;
    if (ahead?.[0] === exempt) ahead.shift();
    next();
  };
  const declarations = new Set<unknown>();

  const decide = (request: Request, response: Response, at: RequestHandler, routes?: Declarations<Request>) => {
    const { originalUrl: sent, url, headers } = request;
    const target = { sent, path: routedPath(request, at), fullPath: pathOf(sent), url, headers };
    return middleware.admit(request, request, response, target, routes);
  };

  const admit = (request: Request, response: Response, next: NextFunction, at: RequestHandler, routes?: Route<Request>[]) => {
    decide(request, response, at, routes)
      .then((verdict) => {
        if (verdict.action === "drop" || response.headersSent) return false;
        setHead(request, response, verdict);
        if (verdict.action === "refuse") response.end(verdict.body);
        return verdict.action === "pass";
      })
      .then((passes) => {
        if (passes) next();
      }, next);
  };

  /** A request that is answered on its way, as by authentication, is checked then. A refusal replaces that answer. */
  const checkAtEnd = (request: Request, response: Response, visit: Visit) => {
    const kept = response.getHeaderNames();
    const check = async () => {
      const deciding = decide(request, response, handler, "answered");
      const verdict = await middleware.client.session.quietly("check a request", deciding);
      if (!verdict || verdict.action === "drop" || response.headersSent) return undefined;
      if (verdict.action === "refuse") {
        for (const name of response.getHeaderNames()) if (!kept.includes(name)) response.removeHeader(name);
      }
      setHead(request, response, verdict);
      return verdict.action === "refuse" ? verdict.body : undefined;
    };
    holdOutput(response, () => (visit.ahead.splice(0).length > 0 ? check() : undefined));
  };

  const handler: RequestHandler = (request, response, next) => {
    const all = declarations.size > 0 ? handlersFor(request.app, request.method, routedPath(request, handler), exempt) : [];
    const ahead = all.includes(handler) ? all.slice(all.indexOf(handler)).filter((one) => declarations.has(one)) : [];
    if (ahead.length === 0) {
      admit(request, response, next, handler);
      return;
    }
    const visit = { ahead, routes: [] };
    visits.set(request, visit);
    if (ahead.at(-1) !== exempt) checkAtEnd(request, response, visit);
    next();
  };

  /** A declaration that was not foreseen makes a check of its own, as a second instance does. */
  const limit = (given: Route<Request> = {}) => {
    const route = requireRoute(given);
    const declaration: RequestHandler = (request, response, next) => {
      const { ahead, routes }: Visit = visits.get(request) ?? { ahead: [], routes: [] };
      routes.push(route);
      if (ahead.shift() !== declaration) ahead.length = 0;
      if (ahead.length > 0) next();
      else admit(request, response, next, declaration, routes);
    };
    declarations.add(declaration);
    return declaration;
  };

  // An application that declares nothing is spared the look ahead.
  return Object.defineProperties(handler as Limiter, {
    limit: { value: limit },
    exempt: { get: () => (declarations.add(exempt), exempt) },
  });
}

function setHead(request: Request, response: Response, verdict: Exclude<Verdict, { action: "drop" }>): void {
  for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
  if (verdict.action === "refuse") response.status(verdict.status);
  else if (verdict.decision) request.headroom = verdict.decision;
}

/** The path within the application: without the prefix that it is mounted on, but with those of its own routers. */
function routedPath({ app, baseUrl, url, originalUrl }: Request, handler: RequestHandler): string {
  const rest = pathOf(url);
  if (baseUrl === "" || ("parent" in app && isAtRoot(app, handler))) return rest;
  const isSlashAdded = rest === "/" && !pathOf(originalUrl).endsWith("/");
  return below(mountOf(app) ?? baseUrl, baseUrl) + (isSlashAdded ? "" : rest);
}

/** An application that is mounted twice knows only its last `mountpath`, which is not needed in this case. */
function isAtRoot(app: Application, handler: RequestHandler): boolean {
  return layersOf(app).some(({ handle, slash, regexp }) => handle === handler && (slash ?? regexp?.fast_slash));
}

/** It is undefined for a list or a regular expression, whose segments cannot be counted. */
function mountOf({ parent, mountpath }: Application & { parent?: Application }): string | undefined {
  if (!parent) return "";
  const above = mountOf(parent);
  return above !== undefined && typeof mountpath === "string" ? `${above}/${mountpath}` : undefined;
}
