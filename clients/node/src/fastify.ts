import { subscribe } from "node:diagnostics_channel";
import type { FastifyPluginAsync, FastifyReply, FastifyRequest, onRequestHookHandler } from "fastify";
import type { Decision } from "./decision.js";
import { before } from "./http/ending.js";
import { type Declarations, Middleware, type MiddlewareOptions } from "./http/middleware.js";
import { below, pathOf } from "./http/path.js";
import { requireRoute, type Route } from "./http/route.js";

declare module "fastify" {
  interface FastifyRequest {
    headroom?: Decision;
  }
  interface FastifyContextConfig {
    /** The route's cost, limits and attributes, or false to leave it unchecked. */
    headroom?: Route<FastifyRequest> | false;
  }
}

export interface FastifyOptions extends MiddlewareOptions<FastifyRequest> {
  /** A later hook lets `identify` see what authentication or the body's parser has found. Default: "onRequest". */
  hook?: "onRequest" | "preValidation" | "preHandler";
}

/** In a context, the instance that was registered last. Routes' declarations are for that one. */
const LAST = Symbol("headroom.last");

/** The replies whose work is over when their async handler has returned. */
let watched: WeakSet<FastifyReply> | undefined;

/**
 * After a hang-up, Fastify does not end the response of a handler that returns nothing or a web stream, and that is what
 * the slots wait for. A handler that awaits its reply returns at the hang-up, while its work goes on.
 */
function destroyAfterHandler(reply: FastifyReply): void {
  if (!watched) {
    subscribe("tracing:fastify.request.handler:asyncEnd", (message) => {
      const { reply: ended } = message as { reply: FastifyReply };
      if (watched?.has(ended) && ended.request.raw.socket.destroyed) ended.raw.destroy();
    });
  }
  (watched ??= new WeakSet()).add(reply);
  before(reply, "then", () => watched?.delete(reply));
}

/** A plugin for Fastify, which checks each request of its context and answers as forward auth does. */
// eslint-disable-next-line @typescript-eslint/require-await -- Fastify reports the errors of an async plugin.
export const headroom: FastifyPluginAsync<FastifyOptions> = async (app, { hook = "onRequest", ...options }) => {
  const { routerOptions, ...config } = app.initialConfig;
  const logger = app.log.level ? app.log : console; // Failing open must show, also if Fastify's logger is off.
  const middleware = new Middleware(options.client ? options : { logger, ...options }, {
    caseSensitive: routerOptions?.caseSensitive !== false && config.caseSensitive !== false,
    strict: !routerOptions?.ignoreTrailingSlash && !config.ignoreTrailingSlash,
  });

  // The types of routerOptions lack this one.
  const hasSemicolonQuery = [routerOptions, config].some((one) => Reflect.get(one ?? {}, "useSemicolonDelimiter"));

  const decide = (request: FastifyRequest, reply: FastifyReply, routes?: Declarations<FastifyRequest>) => {
    const [url, originalUrl] = [request.url, request.originalUrl].map((one) =>
      hasSemicolonQuery ? one.replace(/[;?]/, "?") : one,
    );
    const path = below(app.prefix, pathOf(url));
    const target = { sent: request.url, path, fullPath: pathOf(originalUrl), url, headers: request.headers };
    return middleware.admit(request, request.raw, reply.raw, target, routes);
  };

  const admit = async (request: FastifyRequest, reply: FastifyReply, route?: Route<FastifyRequest>): Promise<boolean> => {
    const verdict = await decide(request, reply, route && [requireRoute(route)]);
    if (verdict.action === "drop") reply.hijack();
    else if (verdict.action === "refuse") reply.code(verdict.status).headers(verdict.headers).send(verdict.body);
    else if (verdict.decision) reply.headers(verdict.headers).request.headroom = verdict.decision;
    if (verdict.action === "pass" && verdict.decision?.limits.some(({ lease }) => lease)) destroyAfterHandler(reply);
    return verdict.action === "pass";
  };

  const check = (request: FastifyRequest, reply: FastifyReply, done: () => void, route?: Route<FastifyRequest>) => {
    admit(request, reply, route).then((passes) => {
      if (passes) done();
    }, done);
  };

  const deferred = new WeakSet<Route<FastifyRequest>>();
  const checked = new WeakSet<FastifyRequest>();

  /** A request that is answered before its check, as by authentication, is checked then. */
  const checkAtEnd = async (request: FastifyRequest, reply: FastifyReply, payload: unknown) => {
    if (checked.has(request)) return payload;
    checked.add(request);
    const verdict = await decide(request, reply, "answered");
    if (verdict.action !== "drop") reply.headers(verdict.headers);
    if (verdict.action !== "refuse") return payload;
    reply.code(verdict.status).removeHeader("content-length");
    return verdict.body;
  };

  if (!app.hasRequestDecorator("headroom")) app.decorateRequest("headroom");
  Reflect.set(app, LAST, middleware);
  // A declared route is checked after its own hooks, which may authenticate.
  app.addHook("onRoute", function (options) {
    if (!options.config?.headroom || Reflect.get(this, LAST) !== middleware) return;
    const route = requireRoute(options.config.headroom);
    const own: onRequestHookHandler = (request, reply, done) => {
      checked.add(request);
      check(request, reply, done, route);
    };
    deferred.add(route);
    Object.assign(options, {
      config: { ...options.config, headroom: route },
      [hook]: [options[hook] ?? [], own].flat(),
      onSend: [checkAtEnd, options.onSend ?? []].flat(),
    });
  });
  app.addHook(hook as "onRequest", (request, reply, done) => {
    const route = Reflect.get(request.server, LAST) === middleware ? request.routeOptions.config.headroom : undefined;
    if (route === false || (route && deferred.has(route))) done();
    else check(request, reply, done, route);
  });
  if (!options.client) app.addHook("onClose", () => middleware.client.close());
};

// As with fastify-plugin, the hook belongs to the context that registers the plugin.
Object.assign(headroom, { [Symbol.for("skip-override")]: true, [Symbol.for("fastify.display-name")]: "headroom" });
