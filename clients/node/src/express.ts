import type { Application, Request, RequestHandler, Response } from "express";
import type { Decision } from "./decision.js";
import { Middleware, type MiddlewareOptions, type Routing } from "./http/middleware.js";
import { below, pathOf } from "./http/path.js";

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

/** Middleware for Express 4 and 5, which checks each request and answers as forward auth does. */
export function headroom({ caseSensitive = false, strict = false, ...options }: ExpressOptions = {}): RequestHandler {
  const middleware = new Middleware(options, { caseSensitive, strict });

  const admit = async (request: Request, response: Response): Promise<boolean> => {
    const { originalUrl: sent, url, headers } = request;
    const target = { sent, path: routedPath(request, handler), fullPath: pathOf(sent), url, headers };
    const verdict = await middleware.admit(request, request, response, target);
    if (verdict.action === "drop" || response.headersSent) return false;
    for (const [name, value] of Object.entries(verdict.headers)) response.setHeader(name, value);
    if (verdict.action === "refuse") response.status(verdict.status).end(verdict.body);
    else if (verdict.decision) request.headroom = verdict.decision;
    return verdict.action === "pass";
  };

  const handler: RequestHandler = (request, response, next) => {
    admit(request, response).then((passes) => {
      if (passes) next();
    }, next);
  };
  return handler;
}

/** The path within the application: without the prefix that it is mounted on, but with those of its own routers. */
function routedPath({ app, baseUrl, url, originalUrl }: Request, handler: RequestHandler): string {
  const rest = pathOf(url);
  if (baseUrl === "" || ("parent" in app && isAtRoot(app, handler))) return rest;
  const isSlashAdded = rest === "/" && !pathOf(originalUrl).endsWith("/");
  return below(mountOf(app) ?? baseUrl, baseUrl) + (isSlashAdded ? "" : rest);
}

/** What is mounted on "/" has `slash` in Express 5, and `fast_slash` in Express 4. */
interface Router {
  stack: { handle: unknown; slash?: boolean; regexp?: { fast_slash?: boolean } }[];
}

/** An application that is mounted twice knows only its last `mountpath`, which is not needed in this case. */
function isAtRoot(app: Application, handler: RequestHandler): boolean {
  const routers = app as unknown as { _router?: Router; router: Router }; // Express 4 throws for the second.
  const { stack } = routers._router ?? routers.router;
  return stack.some(({ handle, slash, regexp }) => handle === handler && (slash ?? regexp?.fast_slash));
}

/** It is undefined for a list or a regular expression, whose segments cannot be counted. */
function mountOf({ parent, mountpath }: Application & { parent?: Application }): string | undefined {
  if (!parent) return "";
  const above = mountOf(parent);
  return above !== undefined && typeof mountpath === "string" ? `${above}/${mountpath}` : undefined;
}
