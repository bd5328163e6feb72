// Applications of ordinary parts in random order, each built with and without the limiter. SEEDS=FIRST-LAST tries others.

import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import express5 from "express";
import express4 from "express4";
import fastify from "fastify";
import { headroom } from "headroom-client/express";
import { headroom as plugin } from "headroom-client/fastify";
import { get, newCaller, newLogger, PATIENT, serve, serveFastify, startNode, traced } from "./support.mjs";

const LIMIT = 2;
const [FIRST_SEED, LAST_SEED] = (process.env.SEEDS ?? "1-60").split("-").map(Number);
const node = await startNode(`limits: [{name: keys, key: api_key, rate: ${LIMIT} per 366d}]`);
after(node.stop);

/** A linear congruential generator. */
function randomOf(seed) {
  let state = seed;
  const below = (bound) => {
    for (let round = 0; round < 3; round++) state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor((state / 2 ** 32) * bound);
  };
  const pick = (list) => list[below(list.length)];
  const some = (names, most) => Array.from({ length: 2 + below(most - 1) }, () => pick(names));
  return { below, pick, some };
}

const isSignedIn = ({ headers }) => headers.authorization === "right";
const limiterOptions = (random) => random.pick([
  {},
  { identify: (request) => (isSignedIn(request) ? {} : null) },
  { identify: async () => ({}) },
]);
const pass = (_request, _response, next) => next();

/** What stands before the limiter is limited only if it has a declaration. */
const unlimited = (note) => (name) => note(name.replace(/^limited (?!declared)/, ""));
const placeOfLimiter = (random, layout) => (random.below(3) === 0 ? random.below(layout.length) : 0);

/** `note(name)` records that a function runs. The names of handlers that a limit is meant for begin with "limited". */
function expressParts(express, { limit, exempt }, note) {
  const answer = (name) => (_request, response) => {
    note(name);
    if (!response.headersSent) response.send("ok");
  };
  const signIn = (request, response, next) => (isSignedIn(request) ? next() : response.sendStatus(401));
  const files = express.static(new URL(".", import.meta.url).pathname);
  return {
    syncAuthentication: (app) => app.use(signIn),
    asyncAuthentication: (app) => app.use(async (...parameters) => (await setImmediate(), signIn(...parameters))),
    authenticationOnAll: (app) => app.all("/api/:name", signIn),
    authenticationThatTestsTheResponse: (app) => app.use(async (request, response, next) => {
      if (!isSignedIn(request)) response.sendStatus(401);
      await null;
      if (!response.headersSent) next();
    }),
    authenticationThatFails: (app) => app.use("/api", (request, _response, next) => next(isSignedIn(request) ? undefined : new Error("who?"))),
    bodyParser: (app) => app.use(express.json()),
    observer: (app) => app.use((_request, _response, next) => (note("observer"), next())),
    mountedApi: (app) => app.use("/graphql", answer("limited mount")),
    declaredMount: (app) => app.use("/graphql", limit(), answer("limited declared mount")),
    apiWithoutPath: (app) => app.use(answer("limited API")),
    route: (app) => app.get("/api/rows", answer("limited route")),
    routeBesideFiles: (app) => app.get("/files/none", answer("limited route")),
    declaredRoute: (app) => app.get("/api/export", signIn, limit(), answer("limited declared route")),
    declaredRouter: (app) => app.use("/api", express.Router().use(limit()).get("/rows", answer("limited declared router"))),
    mountedApplication: (app) => app.use("/api", express().get("/rows", answer("limited application"))),
    exemptRoute: (app) => app.get("/health", exempt, answer("health")),
    exemptRouter: (app) => app.use(express.Router().use(exempt).get("/health", answer("health")).use("/files", files)),
    exemptFiles: (app) => app.use(exempt, files),
    exemptFilesWithPath: (app) => app.use("/files", exempt, files),
    files: (app) => app.use(files),
    catchAllRoute: (app) => app.get(/.*/, answer("limited page")),
    declaredCatchAll: (app) => app.use(limit(), answer("limited declared catch-all")),
    notFound: (app) => app.use((_request, response) => response.sendStatus(404)),
    // eslint-disable-next-line no-unused-vars -- Express knows an error handler by its four parameters.
    errorHandler: (app) => app.use((_error, _request, response, _next) => (note("error handler"), response.sendStatus(401))),
  };
}

function startExpress(t, random, logger, note) {
  const express = random.pick([express4, express5]);
  const options = { nodes: node.address, ...PATIENT, logger, ...limiterOptions(random) };
  const limiter = logger ? headroom(options) : Object.assign((...all) => pass(...all), { limit: () => pass, exempt: pass });
  const [before, behind] = [unlimited(note), note].map((one) => expressParts(express, limiter, one));
  const layout = random.some(Object.keys(behind), 6);
  const place = placeOfLimiter(random, layout);
  layout.splice(place, 0, "limiter");
  const build = () => {
    const app = express().set("env", "test");
    for (const name of layout.slice(0, place)) before[name](app);
    app.use(limiter);
    for (const name of layout.slice(place + 1)) behind[name](app);
    return app;
  };
  const app = random.below(3) === 0 ? traced(express, build) : build();
  return [layout, serve(t, app)];
}

function fastifyParts(note, hook) {
  const answer = (name) => async () => (note(name), "ok");
  const noting = (name) => async () => void note(name);
  const withoutReturn = async (request, reply) => {
    await setImmediate();
    if (!isSignedIn(request)) reply.code(401).send("who?");
  };
  const declared = { config: { headroom: {} } };
  return {
    syncAuthentication: (app) => app.addHook(hook(), (request, reply, done) => (isSignedIn(request) ? done() : void reply.code(401).send())),
    asyncAuthentication: (app) => app.addHook(hook(), async (request, reply) => (isSignedIn(request) ? undefined : reply.code(401).send())),
    authenticationWithoutReturn: (app) => app.addHook(hook(), withoutReturn),
    authenticationThatThrows: (app) => app.addHook(hook(), async (request) => assert.ok(isSignedIn(request))),
    observer: (app) => app.addHook(hook(), noting("observer")),
    tracer: (app) => app.addHook("onSend", (_request, _reply, payload, done) => done(null, payload)).addHook("onResponse", async () => {}),
    files: (app) => app.addHook(hook(), async ({ url }, reply) => (url.startsWith("/files") ? (note("limited files"), reply.send("file")) : undefined)),
    errorHandler: (app) => app.setErrorHandler((_error, _request, reply) => void (note("error handler"), reply.code(401).send())),
    route: (app) => app.get("/api/rows", answer("limited route")),
    declaredRoute: (app) => app.get("/api/export", { ...declared, [hook()]: [withoutReturn, noting("hook")] }, answer("limited declared route")),
    mount: (app) => app.register(async (inner) => void inner.get("/", declared, answer("limited mount")), { prefix: "/graphql" }),
    exemptRoute: (app) => app.get("/health", { config: { headroom: false } }, answer("health")),
    declaredCatchAll: (app) => app.get("/*", declared, answer("limited declared catch-all")),
    notFound: (app) => app.setNotFoundHandler(answer("limited page")),
  };
}

function startFastify(t, random, logger, note) {
  const hook = () => random.pick(["onRequest", "preValidation", "preHandler"]);
  const options = { nodes: node.address, ...PATIENT, logger, hook: hook(), ...limiterOptions(random) };
  const [before, behind] = [unlimited(note), note].map((one) => fastifyParts(one, hook));
  const layout = [...new Set(random.some(Object.keys(behind), 9))];
  const place = placeOfLimiter(random, layout);
  layout.splice(place, 0, "limiter");
  const isAwaited = random.below(4) > 0;
  const start = async () => {
    const app = fastify();
    for (const name of layout.slice(0, place)) before[name](app);
    if (logger) app.register(plugin, options);
    if (isAwaited) await app.after();
    for (const name of layout.slice(place + 1)) behind[name](app);
    return serveFastify(t, app);
  };
  return [layout, start()];
}

const PATHS = ["/graphql", "/api/rows", "/api/export", "/health", "/support.mjs", "/files/support.mjs", "/files/none", "/none"];

async function tryLayout(start, seed) {
  const cleanUps = [];
  const scope = { after: (cleanUp) => cleanUps.push(cleanUp) };
  const logger = newLogger();
  const [plain, limited] = [[], []];
  const [, plainPort] = start(scope, randomOf(seed), undefined, (name) => plain.push(name));
  const [layout, port] = start(scope, randomOf(seed), logger, (name) => limited.push(name));
  const seen = { refusals: 0, runs: 0 };
  try {
    for (const [path, Authorization] of PATHS.flatMap((one) => [[one, "right"], [one, "wrong"]])) {
      plain.length = limited.length = 0;
      const caller = newCaller({ Authorization });
      await get(await plainPort, path, caller);
      for (let sent = 0; sent <= LIMIT; sent++) seen.refusals += (await get(await port, path, caller)).statusCode === 429;
      const context = `seed ${seed}: ${layout.join(", ")}; ${path} with the ${Authorization} token`;
      assert.deepEqual(limited.filter((name) => !plain.includes(name)), [], context);
      const runs = limited.filter((name) => name.startsWith("limited")).length;
      seen.runs += runs;
      // An identify that skips strangers asks for no limit on them.
      if (Authorization === "right") assert.ok(runs <= LIMIT || logger.warnings.length > 0, context);
    }
  } finally {
    await Promise.all([plainPort, port]);
    for (const cleanUp of cleanUps) await cleanUp();
  }
  return seen;
}

for (const [name, start] of Object.entries({ Express: startExpress, Fastify: startFastify })) {
  test(`${name}: the limiter lets no further code run, and is exceeded only after a warning`, async () => {
    const all = [];
    for (let seed = FIRST_SEED; seed <= LAST_SEED; seed++) all.push(await tryLayout(start, seed));
    assert.ok(all.some(({ refusals }) => refusals > 0) && all.some(({ runs }) => runs > 0));
  });
}
