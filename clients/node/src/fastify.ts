import { subscribe } from "node:diagnostics_channel";
import type { FastifyPluginAsync, FastifyReply, FastifyRequest, onRequestHookHandler } from "fastify";
import type { Decision } from "./decision.js";
import { isRefusalOfAuthentication } from "./http/early.js";
import { before, outcomeOf } from "./http/ending.js";
import { type Deferral, type Exchange, Middleware, type MiddlewareOptions } from "./http/middleware.js";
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

const CURE = 'Register the plugin before the hook that answers, with hook: "preHandler" if identify needs the user.';
const CURE_OF_EARLY_ANSWER = "Register a limiter by address first, with the default hook.";
const CURE_OF_ORDER = "Await the plugin's registration, or add the routes in a plugin after it.";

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

  const exchangeOf = (request: FastifyRequest, reply: FastifyReply): Exchange<FastifyRequest> => {
    const [url, originalUrl] = [request.url, request.originalUrl].map((one) =>
      hasSemicolonQuery ? one.replace(/[;?]/, "?") : one,
    );
    const path = below(app.prefix, pathOf(url));
    const target = { sent: request.url, path, fullPath: pathOf(originalUrl), url, headers: request.headers };
    return { request, message: request.raw, response: reply.raw, target };
  };

  const admit = async (request: FastifyRequest, reply: FastifyReply, route?: Route<FastifyRequest>): Promise<boolean> => {
    const verdict = await middleware.admit(exchangeOf(request, reply), route && [requireRoute(route)]);
    if (reply.sent) return false;
    if (verdict.action === "drop") reply.hijack();
    else if (verdict.action === "refuse" && reply.raw.headersSent) reply.hijack().raw.destroy();
    else if (verdict.action === "refuse") reply.code(verdict.status).headers(verdict.headers).send(verdict.body);
    else if (verdict.decision) reply.headers(verdict.headers).request.headroom = verdict.decision;
    if (verdict.action === "pass" && verdict.decision?.limits.some(({ lease }) => lease)) destroyAfterHandler(reply);
    return verdict.action === "pass";
  };

  /** The requests that have got to the plugin's first hook. */
  const arrived = new WeakMap<FastifyRequest, Deferral | undefined>();
  /** Marks, in its config, a route that has a hook of its own for this instance's check. */
  const HOOKED = Symbol("headroom.hooked");
  const isHooked = (request: FastifyRequest) => HOOKED in request.routeOptions.config;

  const check = (request: FastifyRequest, reply: FastifyReply, done: () => void, route?: Route<FastifyRequest>) => {
    arrived.get(request)?.cancel();
    admit(request, reply, route).then((passes) => {
      if (passes) done();
    }, done);
  };

  const routeOf = (request: FastifyRequest) =>
    Reflect.get(request.server, LAST) === middleware ? request.routeOptions.config.headroom : undefined;

  if (!app.hasRequestDecorator("headroom")) app.decorateRequest("headroom");
  Reflect.set(app, LAST, middleware);
  // A route's own hooks may authenticate. It is checked after them if it is declared, or if `identify` is to see the user.
  const waitsForUser = hook !== "onRequest" && typeof options.identify === "function";
  app.addHook("onRoute", function (options) {
    const declared = options.config?.headroom;
    if (declared === false || !(declared ?? waitsForUser) || Reflect.get(this, LAST) !== middleware) return;
    const route = declared && requireRoute(declared);
    const own: onRequestHookHandler = (request, reply, done) => {
      check(request, reply, done, route);
    };
    Object.assign(options, { config: { ...options.config, [HOOKED]: true }, [hook]: [options[hook] ?? [], own].flat() });
  });
  app.addHook("onRequest", (request, reply, done) => {
    arrived.set(request, undefined);
    if (routeOf(request) === false || (hook === "onRequest" && !isHooked(request))) {
      done();
      return;
    }
    void middleware.defer(exchangeOf(request, reply), reply, CURE_OF_EARLY_ANSWER).then((deferral) => {
      arrived.set(request, deferral);
      done();
    });
  });
  app.addHook(hook as "onRequest", (request, reply, done) => {
    const route = routeOf(request);
    if (route === false || isHooked(request)) {
      done();
      return;
    }
    const needsUser = route ? [options.identify, route.identify].some((one) => typeof one === "function") : waitsForUser;
    if (needsUser && !request.is404 && Reflect.get(request.server, LAST) === middleware) {
      middleware.warnOnce(request.raw, request.url, `is checked before its route's own hooks, which may authenticate. ${CURE_OF_ORDER}`);
    }
    check(request, reply, done, route);
  });
  // This hook must not wait: Fastify goes on to the handler for as long as the reply has not ended.
  app.addHook("onSend", (request, reply, payload, done) => {
    if (!arrived.has(request) && routeOf(request) !== false && isRefusalOfAuthentication(outcomeOf(reply.raw))) {
      arrived.set(request, undefined);
      middleware.chargeUnseen(exchangeOf(request, reply), CURE);
    }
    done(null, payload);
  });
  if (!options.client) app.addHook("onClose", () => middleware.client.close());
};

// As with fastify-plugin, the hook belongs to the context that registers the plugin.
Object.assign(headroom, { [Symbol.for("skip-override")]: true, [Symbol.for("fastify.display-name")]: "headroom" });
