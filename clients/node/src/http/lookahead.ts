/** What Express 4 and 5 will call for a request, read from the stacks of their routers. */

export interface Layer {
  handle: { stack?: Layer[] };
  method?: string;
  route?: { stack: Layer[]; methods: Partial<Record<string, boolean>> };
  /** Some versions return the part that matches, and others keep it in `path`. */
  match(path: string): boolean | { path: string };
  path?: string;
  /** What is mounted on "/" has `slash` in Express 5, and `fast_slash` in Express 4. */
  slash?: boolean;
  regexp?: { fast_slash?: boolean };
}

export function layersOf(app: object): Layer[] {
  const routers = app as { _router?: { stack: Layer[] }; router: { stack: Layer[] } }; // Express 4 throws for the second.
  return (routers._router ?? routers.router).stack;
}

/**
 * The middleware and handlers, up to those of the first route that matches. A mounted application hides its own.
 * In a router that the request only passes through on its way to that route, `exempt` is left out.
 */
export function handlersFor(app: object, method: string, path: string, exempt: unknown): unknown[] {
  const found: unknown[] = [];
  /** The places in `found` of what belongs to routers without a route for the request. */
  const passed = new Set<number>();
  const reachesRoute = (layers: Layer[], rest: string): boolean =>
    layers.some((layer) => {
      const match = layer.match(rest);
      if (!match) return false;
      const { route, handle } = layer;
      if (route) {
        const name = method === "HEAD" && !route.methods.head ? "get" : method.toLowerCase();
        const own = route.stack.filter((one) => (one.method ?? name) === name);
        found.push(...own.map((one) => one.handle));
        return own.length > 0;
      }
      found.push(handle);
      const prefix = (match === true ? layer : match).path ?? "";
      const start = found.length;
      if (Array.isArray(handle.stack) && reachesRoute(handle.stack, rest.slice(prefix.length).replace(/^\/?/, "/"))) return true;
      for (let place = start; place < found.length; place++) passed.add(place);
      return false;
    });
  try {
    if (reachesRoute(layersOf(app), path)) return found.filter((one, place) => one !== exempt || !passed.has(place));
  } catch (error) {
    if (!(error instanceof URIError)) throw error; // Express answers 400 when it gets there.
  }
  return found;
}
