/** The middleware and handlers that Express 4 and 5 have for a request, read from the stacks of their routers. */

import { METHODS } from "node:http";

/** Tracers wrap the functions of layers. OpenTelemetry's wrapper forwards enumerable properties such as this one. */
const SELF = "headroomSelf";

interface Layer {
  handle: { stack?: Layer[]; length: number; [SELF]?: unknown };
  method?: string;
  route?: { stack: Layer[]; methods: Partial<Record<string, boolean>> };
  /** Some versions return the part that matches, and others keep it in `path`. */
  match(path: string): boolean | { path: string };
  path?: string;
  /** What is mounted on "/" has `slash` in Express 5, and `fast_slash` in Express 4. */
  slash?: boolean;
  regexp?: { fast_slash?: boolean };
}

/** A function that Express calls for the request, unless an earlier one answers. */
export interface Step {
  handle: unknown;
  /** The layers of the routers that lead to it, and then its own or that of its route. */
  layers: Layer[];
  /** The route that it is part of, as in `request.route`. */
  route?: object;
  /** It was added for this method, as with `get`, and not with `use` or `all`. */
  isEndpoint: boolean;
  /** The path in `request.url` while it runs. */
  url: string;
}

/** Lets `stepsFor` recognize a function behind a tracer's wrapper. */
export function recognizable<T extends object>(handle: T): T {
  return Object.assign(handle, { [SELF]: handle });
}

export function isMountedOnRoot(app: object, handle: unknown): boolean {
  return layersOf(app).some((layer) => handleOf(layer) === handle && (layer.slash ?? layer.regexp?.fast_slash));
}

/** In their order, without error handlers. A mounted application is one step. Throws URIError as Express does. */
export function stepsFor(app: object, method: string, path: string): Step[] {
  return matching(layersOf(app), path).flatMap(({ layer, layers, url }): Step[] => {
    const { route } = layer;
    if (!route) return isErrorHandler(layer) ? [] : [{ handle: handleOf(layer), layers, isEndpoint: false, url }];
    const name = method === "HEAD" && !route.methods.head ? "get" : method.toLowerCase();
    const isForAll = Object.keys(route.methods).length >= METHODS.length; // `app.all` adds each method by itself.
    return route.stack
      .filter((one) => (one.method ?? name) === name && !isErrorHandler(one))
      .map((one) => ({ handle: handleOf(one), layers, route, isEndpoint: !isForAll && one.method !== undefined, url }));
  });
}

/** True if the path has routes, but none for OPTIONS. Express or middleware for CORS then answers that method. */
export function hasOnlyOtherMethods(app: object, path: string): boolean {
  const routes = matching(layersOf(app), path).flatMap(({ layer }) => layer.route ?? []);
  return routes.length > 0 && routes.every(({ methods }) => !methods.options && !methods._all);
}

/** True if a request for this other path would have the step too. */
export function alsoMatches({ layers }: Step, path: string): boolean {
  let rest: string | undefined = path;
  for (const layer of layers) {
    rest = enter(layer, rest);
    if (rest === undefined) return false;
  }
  return true;
}

function layersOf(app: object): Layer[] {
  const routers = app as { _router?: { stack: Layer[] }; router: { stack: Layer[] } }; // Express 4 throws for the second.
  return (routers._router ?? routers.router).stack;
}

function handleOf({ handle }: Layer): unknown {
  return handle[SELF] ?? handle;
}

function isErrorHandler({ handle }: Layer): boolean {
  return handle.length === 4;
}

/** The path that a layer's function sees, or undefined if the layer does not match. */
function enter(layer: Layer, path: string): string | undefined {
  const match = layer.match(path);
  if (!match) return undefined;
  if (layer.route) return path;
  const prefix = (match === true ? layer : match).path ?? "";
  return path.slice(prefix.length).replace(/^\/?/, "/");
}

interface Match {
  layer: Layer;
  layers: Layer[];
  url: string;
}

/** The routes and middleware for a path, in place of the routers that hold them. */
function matching(stack: Layer[], path: string, routers: Layer[] = []): Match[] {
  const found: Match[] = [];
  for (const layer of stack) {
    const url = enter(layer, path);
    if (url === undefined) continue;
    const layers = [...routers, layer];
    if (Array.isArray(layer.handle.stack)) found.push(...matching(layer.handle.stack, url, layers));
    else found.push({ layer, layers, url });
  }
  return found;
}
