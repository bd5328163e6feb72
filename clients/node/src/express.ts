import type { Application, NextFunction, Request, RequestHandler, Response } from "express";
import type { Decision } from "./decision.js";
import { isPreflight, isServed } from "./http/early.js";
import type { OnRefusal } from "./http/hook.js";
import { hasOnlyOtherMethods, isMountedOnRoot, recognizable } from "./http/layers.js";
import { lookAhead, nothingAhead, type Outlook } from "./http/lookahead.js";
import { type Deferral, type Exchange, Middleware, type MiddlewareOptions, type Routing } from "./http/middleware.js";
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

/** What one limiter knows of a request. */
interface Visit {
  /** Undefined until the request has passed the limiter itself. The last of its declarations checks the request. */
  outlook?: Outlook;
  /** The declarations that it has passed. */
  routes: Route<Request>[];
  isChecked: boolean;
  deferral?: Deferral;
}

const CURE =
  "Put free routes first, then a limiter by address, authentication, a second limiter's declared routes, " +
  'app.use(second) and the rest: see "Middleware" in the README of headroom-client.';

/** Middleware for Express 4 and 5, which checks each request once and answers as forward auth does. */
export function headroom({ caseSensitive = false, strict = false, ...options }: ExpressOptions = {}): Limiter {
  if (typeof options.onRefusal === "function") options.onRefusal = withoutNext(options.onRefusal);
  const middleware = new Middleware(options, { caseSensitive, strict });
  const declarations = new Set<unknown>();
  const visits = new WeakMap<Request, Visit>();

  const visitOf = (request: Request) => {
    const visit = visits.get(request) ?? { routes: [], isChecked: false };
    visits.set(request, visit);
    return visit;
  };

  const warn = (request: Request, what: string) => {
    middleware.warnOnce(request, request.originalUrl, `${what}. ${CURE}`);
  };

  const check = (exchange: Exchange<Request>, response: Response, next: NextFunction, routes?: Route<Request>[]) => {
    const visit = visitOf(exchange.request);
    visit.isChecked = true;
    visit.deferral?.cancel();
    middleware
      .admit(exchange, routes)
      .then((verdict) => {
        if (verdict.action === "drop" || response.writableEnded) return false;
        if (!response.headersSent) {
          for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
        }
        if (verdict.action === "pass") {
          if (verdict.decision) exchange.request.headroom = verdict.decision;
          return true;
        }
        if (response.headersSent) response.destroy(); // A stream of events may have begun.
        else response.status(verdict.status).setHeader("Content-Length", verdict.body.length).end(verdict.body);
        return false;
      })
      .then((passes) => {
        if (passes) next();
      }, next);
  };

  /** Warns if an exempt request is served by something that is not exempt. */
  const watchExempt = (request: Request, response: Response, { ahead, hasLeftExempt }: Outlook) => {
    response.once("finish", () => {
      if (visitOf(request).isChecked || !isServed(request, response.statusCode)) return;
      if (ahead.length > 0 || hasLeftExempt?.(request.route, pathOf(request.url))) {
        warn(request, "was left unchecked for limiter.exempt, but something else than what that stands for has served it");
      }
    });
  };

  const limiter: RequestHandler = (request, response, next) => {
    const exchange = exchangeOf(request, response, limiter);
    const visit = visitOf(request);
    const own = { limiter, exempt, declarations };
    // An application that declares nothing is spared the look ahead.
    const outlook = declarations.size > 0 ? lookAhead(request.app, request.method, exchange.target.path, own) : nothingAhead();
    visit.outlook = outlook;
    visit.routes = [];
    if (outlook.ahead.length === 0) {
      if (outlook.isUnsure) warn(request, "is checked as if nothing were declared, since it may not get to its declaration");
      check(exchange, response, next);
    } else if (outlook.ahead.at(-1) === exempt) {
      watchExempt(request, response, outlook);
      next();
    } else if (visit.isChecked || visit.deferral) {
      next();
    } else {
      void middleware.defer(exchange, response, CURE).then((deferral) => {
        visit.deferral = deferral;
        if (!response.writableEnded) next();
      });
    }
  };

  const exempt: RequestHandler = (request, _response, next) => {
    const { outlook, isChecked } = visitOf(request);
    if (outlook?.ahead[0] === exempt) outlook.ahead.shift();
    if (!isChecked || !outlook || outlook.passesExempt) {
      next();
      return;
    }
    warn(request, "was checked before it got to limiter.exempt, so a spent limit refuses it");
    void middleware.refund(request).then(() => {
      next();
    });
  };

  /** A declaration that comes after the request's check corrects that, as a second instance does. */
  const limit = (given: Route<Request> = {}) => {
    const route = requireRoute(given);
    const declaration: RequestHandler = (request, response, next) => {
      const exchange = exchangeOf(request, response, declaration);
      const { outlook, routes, isChecked } = visitOf(request);
      if (!isPreflight(request) || !hasOnlyOtherMethods(request.app, exchange.target.path)) routes.push(route);
      const ahead = outlook?.ahead ?? [];
      if (ahead.shift() !== declaration) ahead.length = 0;
      if (ahead.length > 0) {
        next();
        return;
      }
      if (outlook && isChecked) warn(request, "was checked before it got to limiter.limit, without what that declares");
      check(exchange, response, next, routes);
    };
    declarations.add(recognizable(declaration));
    return declaration;
  };

  recognizable(exempt);
  return Object.defineProperties(recognizable(limiter as Limiter), {
    limit: { value: limit },
    exempt: { get: () => (declarations.add(exempt), exempt) },
  });
}

/** Express keeps its router's `next` on the request, where a hook could use it to run the handler. */
function withoutNext(onRefusal: OnRefusal<Request>): OnRefusal<Request> {
  return (decision, request) => {
    request.next = () => undefined;
    return onRefusal(decision, request);
  };
}

function exchangeOf(request: Request, response: Response, at: RequestHandler): Exchange<Request> {
  const { originalUrl: sent, url, headers } = request;
  const target = { sent, path: routedPath(request, at), fullPath: pathOf(sent), url, headers };
  return { request, message: request, response, target };
}

/** The path within the application: without the prefix that it is mounted on, but with those of its own routers. */
function routedPath({ app, baseUrl, url, originalUrl }: Request, handler: RequestHandler): string {
  const rest = pathOf(url);
  // An application that is mounted twice knows only its last `mountpath`, which is not needed for its root.
  if (baseUrl === "" || ("parent" in app && isMountedOnRoot(app, handler))) return rest;
  const isSlashAdded = rest === "/" && !pathOf(originalUrl).endsWith("/");
  return below(mountOf(app) ?? baseUrl, baseUrl) + (isSlashAdded ? "" : rest);
}

/** It is undefined for a list or a regular expression, whose segments cannot be counted. */
function mountOf({ parent, mountpath }: Application & { parent?: Application }): string | undefined {
  if (!parent) return "";
  const above = mountOf(parent);
  return above !== undefined && typeof mountpath === "string" ? `${above}/${mountpath}` : undefined;
}
