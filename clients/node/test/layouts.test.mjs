// Express applications in which it is hard to tell whether a request gets to a declaration.

import assert from "node:assert/strict";
import { after, describe, test } from "node:test";
import express5 from "express";
import express4 from "express4";
import { Client } from "headroom-client";
import { headroom } from "headroom-client/express";
import { newCaller, newLogger, ok, PATIENT, repeated, serve, startNode, traced, usage } from "./support.mjs";

const node = await startNode(`limits:
  - {name: address, key: ip, rate: 100 per 366d}
  - {name: customer, key: api_key, rate: 2 per 366d, overrides: [{when: {plan: pro}, rate: 50 per 366d}]}
`);
after(node.stop);
const own = { nodes: node.address, ...PATIENT };
const client = new Client(own);

const FILE = "/support.mjs";
const LIMITED = { 200: 2, 429: 8 };
const SERVED = { 200: 10 };
const PLAN = { identify: ({ user }) => ({ plan: user.plan }) };
const missing = (_request, response) => response.sendStatus(404);
const signIn = (request, _response, next) => {
  request.user = { plan: "pro" };
  next();
};

/** A layout; what ten requests for each path get; and the warnings that they cause. */
const layouts = ({ Router, json }, files) => ({
  "an API before exempt files": [
    (app, { exempt }) => app.use("/graphql", ok).use(exempt, files),
    { "/graphql": LIMITED, [FILE]: SERVED }, [/may not get to its declaration/]],
  "an API after exempt files": [
    (app, { exempt }) => app.use(exempt, files).use("/graphql", ok),
    { "/graphql": LIMITED, [FILE]: SERVED }, [/may not get to its declaration/]],
  "a route after exempt files": [
    (app, { exempt }) => app.use(exempt, files).get("/login", ok),
    { "/login": LIMITED, [FILE]: SERVED }, [/may not get to its declaration/]],
  "an API after an exempt router without a path": [
    (app, { exempt }) => app.use(Router().use(exempt).use("/files", files)).use(ok),
    { "/graphql": LIMITED, [`/files${FILE}`]: SERVED }, []],
  "an API before a declared catch-all": [
    (app, { limit }) => app.use("/graphql", ok).use(limit({ cost: 2 }), ok),
    { "/graphql": LIMITED, "/page": { 200: 1, 429: 9 } }, [/may not get to its declaration/]],
  "an API on all methods before a declared catch-all": [
    (app, { limit }) => app.all("/graphql", ok).use(limit(), missing),
    { "/graphql": LIMITED }, [/may not get to its declaration/]],
  "exempt files behind a body parser": [
    (app, { exempt }) => app.use(json()).use(exempt, files),
    { [FILE]: SERVED }, [/may not get to its declaration/, /before it got to limiter.exempt/]],
  "exempt files with a path, among other middleware": [
    (app, { exempt }) => app.use(json()).use("/files", exempt, files).use(missing),
    { [`/files${FILE}`]: SERVED, "/files/none": { 404: 10 }, "/none": { 404: 2, 429: 8 } }, []],
  "exempt files with a path, before an API without one": [
    (app, { exempt }) => app.use("/files", exempt, files).use(ok),
    { "/graphql": LIMITED, "/files/none": SERVED }, [/left unchecked for limiter.exempt/]],
  "exempt files with a path, before a route under that path": [
    (app, { exempt }) => app.use("/app", exempt, files).get("/app/orders", ok),
    { [`/app${FILE}`]: SERVED, "/app/orders": SERVED }, [/left unchecked for limiter.exempt/]],
  "an exempt prefix and its routes": [
    (app, { exempt }) => app.use("/health", exempt).use(json()).get("/health/live", ok),
    { "/health/live": SERVED }, []],
  "an API without a path before an exempt route": [
    (app, { exempt }) => app.use(ok).get("/health", exempt, ok),
    { "/health": SERVED }, [/left unchecked for limiter.exempt/]],
  "an API without a path before a declared catch-all": [
    (app, { limit }) => app.use(ok).use(limit(), missing),
    { "/graphql": LIMITED }, [/served before its check/]],
  "a plan behind authentication on the route": [
    (app, { limit }) => app.get("/export", signIn, limit(PLAN), ok), { "/export": SERVED }, []],
  "a plan for a router": [
    (app, { limit }) => app.use("/api", signIn, limit(PLAN), Router().get("/export", ok)), { "/api/export": SERVED }, []],
  "a plan behind app.all": [
    (app, { limit }) => app.all("/api/:name", signIn).get("/api/export", limit(PLAN), ok), { "/api/export": SERVED }, []],
  "a plan behind router.all": [
    (app, { limit }) => app.use(Router().all("/export", signIn).get("/export", limit(PLAN), ok)), { "/export": SERVED }, []],
  "a plan behind a route that passes requests on": [
    (app, { limit }) => app.get("/api/:name", signIn).get("/api/export", limit(PLAN), ok),
    { "/api/export": SERVED }, [/may not get to its declaration/, /before it got to limiter.limit/], { cost: 0 }],
  "a route before a declared one for more paths": [
    (app, { limit }) => app.get("/rows/all", ok).get("/rows/:id", signIn, limit(PLAN), ok),
    { "/rows/all": LIMITED, "/rows/7": SERVED }, []],
});

const tracers = { "without a tracer": (_express, build) => build(), "under OpenTelemetry": traced };

for (const [version, express] of Object.entries({ "Express 4": express4, "Express 5": express5 })) {
  const files = express.static(new URL(".", import.meta.url).pathname);

  for (const [tracer, under] of Object.entries(tracers)) {
    describe(`${version} ${tracer}`, () => {
      for (const [name, [arrange, expected, warnings, options]] of Object.entries(layouts(express, files))) {
        test(name, async (t) => {
          const logger = newLogger();
          const limiter = headroom({ ...own, ...options, logger });
          const port = await serve(t, under(express, () => arrange(express().use(limiter), limiter)));
          for (const [path, counts] of Object.entries(expected)) {
            assert.deepEqual(await repeated(10, port, path, newCaller()), counts, path);
          }
          assert.equal(logger.warnings.length, warnings.length, logger.warnings.join("\n"));
          warnings.forEach((warning, place) => assert.match(logger.warnings[place], warning));
        });
      }

      test("declarations before the limiter add up, and need no look ahead", async (t) => {
        const logger = newLogger();
        const limiter = headroom({ ...own, limits: ["customer"], logger });
        const port = await serve(t, under(express, () => express()
          .get("/health", ok)
          .use(headroom({ ...own, limits: ["address"], logger }), signIn)
          .use("/api", limiter.limit(PLAN), express.Router().get("/export", limiter.limit({ cost: 10 }), ok))
          .use(limiter, ok)));
        const caller = newCaller();
        assert.deepEqual(await repeated(6, port, "/api/export", caller), { 200: 5, 429: 1 });
        assert.equal((await usage(client, { ip: caller["X-Forwarded-For"] })).address, 6);
        assert.deepEqual(await repeated(10, port, "/other", newCaller()), LIMITED);
        assert.deepEqual([await repeated(10, port, "/health", caller), logger.warnings], [SERVED, []]);
      });
    });
  }

  test(`${version}: a preflight pays a declared cost only where a handler takes it`, async (t) => {
    const limiter = headroom({ client, limits: ["address"] });
    const app = express().use(limiter).all("/all", limiter.limit({ cost: 10 }), ok);
    app.use("/api", limiter.limit({ cost: 10, ...PLAN }), express.Router().post("/export", ok));
    app.use("/graphql", limiter.limit({ cost: 10 }), ok);
    const port = await serve(t, app);
    for (const [path, cost] of [["/api/export", 1], ["/all", 10], ["/graphql", 10]]) {
      const headers = newCaller({ Origin: "https://example.com", "Access-Control-Request-Method": "POST" });
      const { status } = await fetch(`http://127.0.0.1:${port}${path}`, { method: "OPTIONS", headers });
      assert.deepEqual([status, (await usage(client, { ip: headers["X-Forwarded-For"] })).address], [200, cost], path);
    }
  });
}
