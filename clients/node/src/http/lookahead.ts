/**
 * Which declarations a limiter that stands before them in Express can leave a request's check to.
 *
 * Nothing says whether a middleware passes a request on, as authentication does, or answers it, as an API does. One
 * that is for fewer paths than a later declaration is taken to answer, and the request is then checked at once.
 */

import { alsoMatches, type Step, stepsFor } from "./layers.js";

const MADE_UP = "~headroom~";
const SEGMENTS_MAX = 8;

/** The functions of one limiter. */
export interface Own {
  limiter: unknown;
  exempt: unknown;
  declarations: ReadonlySet<unknown>;
}

export interface Outlook {
  /** The declarations to wait for, in their order. */
  ahead: unknown[];
  /** The request may or may not get to a further declaration. */
  isUnsure: boolean;
  /** The request passes an `exempt` on its way to something else, so that must not refund it. */
  passesExempt: boolean;
  /** For an exempt request that has been answered: true if that was done by something that may need a limit. */
  hasLeftExempt?: (route: unknown, url: string) => boolean;
}

export function nothingAhead(): Outlook {
  return { ahead: [], isUnsure: false, passesExempt: false };
}

export function lookAhead(app: object, method: string, path: string, own: Own): Outlook {
  try {
    const steps = stepsFor(app, method, path);
    const place = steps.findIndex(({ handle }) => handle === own.limiter);
    return place < 0 ? nothingAhead() : new Lookahead(steps.slice(place + 1), path, own).outlook();
  } catch (error) {
    if (error instanceof URIError) return nothingAhead(); // Express answers 400 when it gets there.
    throw error;
  }
}

class Lookahead {
  /** The steps to the end of the first route for the request's method, which is taken to answer. */
  readonly #steps: Step[];
  readonly #beyond: Step[];

  constructor(
    steps: Step[],
    private readonly path: string,
    private readonly own: Own,
  ) {
    const route = steps.find(({ isEndpoint }) => isEndpoint)?.route;
    const end = route ? steps.map((step) => step.route).lastIndexOf(route) + 1 : steps.length;
    this.#steps = steps.slice(0, end);
    this.#beyond = steps.slice(end);
  }

  outlook(): Outlook {
    const outlook = nothingAhead();
    let isBlocked = false;
    for (const step of this.#steps.filter((one) => this.#isDeclaration(one))) {
      const isExempt = step.handle === this.own.exempt;
      if (isExempt && this.#isOnlyPassed(step)) {
        outlook.passesExempt = true;
        outlook.isUnsure ||= step.layers.length === 1; // Outside a router, it may be meant for all that follows.
        continue;
      }
      const scope = isExempt ? this.#scopeOf(step) : step;
      isBlocked ||= this.#before(step).some((other) => this.#isNarrower(other, scope));
      if (isBlocked || (isExempt && isCatchAll(scope) && this.#hasNeighbors(step))) {
        outlook.isUnsure = true;
        continue;
      }
      outlook.ahead.push(step.handle);
      outlook.hasLeftExempt = isExempt ? (route, url) => this.#hasLeft(step, route, url) : undefined;
    }
    outlook.isUnsure ||= this.#hidesDeclaration();
    return outlook;
  }

  #isDeclaration({ handle }: Step): boolean {
    return this.own.declarations.has(handle);
  }

  #isApplication(step: Step): boolean {
    return step.handle !== this.own.limiter && !this.#isDeclaration(step);
  }

  #before(step: Step): Step[] {
    return this.#steps.slice(0, this.#steps.indexOf(step)).filter((one) => this.#isApplication(one));
  }

  #after(step: Step): Step[] {
    return this.#steps.slice(this.#steps.indexOf(step) + 1).filter((one) => this.#isApplication(one));
  }

  /** What an `exempt` stands for: the rest of its route or router, or else the middleware that is added with it. */
  #covered(exempt: Step): Step[] {
    const after = this.#after(exempt);
    if (exempt.route) return after.filter(({ route }) => route === exempt.route);
    const router = exempt.layers.at(-2);
    if (router) return after.filter(({ layers }) => layers.includes(router));
    return after.slice(0, 1).filter((next) => !next.route && !this.#isNarrower(next, exempt) && !this.#isNarrower(exempt, next));
  }

  #uncovered(exempt: Step): Step[] {
    const covered = this.#covered(exempt);
    return this.#after(exempt).filter((step) => !covered.includes(step));
  }

  /** The step that tells which paths an `exempt` is for. In a router without a path, that is a later one. */
  #scopeOf(exempt: Step): Step {
    return isCatchAll(exempt) ? (this.#covered(exempt).find((step) => !isCatchAll(step)) ?? exempt) : exempt;
  }

  #isOnlyPassed(exempt: Step): boolean {
    const isInRouter = !exempt.route && exempt.layers.length > 1;
    const uncovered = this.#uncovered(exempt);
    if (isInRouter && uncovered.some(({ isEndpoint }) => isEndpoint)) return true;
    if (!isCatchAll(this.#scopeOf(exempt))) return false;
    if (isInRouter && this.#covered(exempt).length === 0 && uncovered.length > 0) return true;
    return uncovered.some((step) => step.isEndpoint || !isCatchAll(step));
  }

  /** Beside an `exempt` for all paths, any other middleware may be an API. */
  #hasNeighbors(exempt: Step): boolean {
    return this.#before(exempt).length > 0 || this.#uncovered(exempt).length > 0;
  }

  /** A declared route that has no path to itself is reached only if the route before it passes requests on. */
  #hidesDeclaration(): boolean {
    const last = this.#steps[this.#steps.length - 1];
    return this.#beyond.some((step) => step.isEndpoint && this.#isDeclaration(step) && !this.#isNarrower(last, step));
  }

  #hasLeft(exempt: Step, route: unknown, url: string): boolean {
    const answerer = this.#after(exempt).filter((step) => (step.route ? step.route === route : step.url === url)).at(-1);
    if (answerer === undefined) return false;
    const covered = this.#covered(exempt);
    if (covered.length > 0 && !covered.includes(answerer)) return true;
    return this.#isNarrower(this.#scopeOf(exempt), answerer);
  }

  /** True if a path that differs from the request's in one segment, or has one more, leads to `wider` alone. */
  #isNarrower(step: Step, wider: Step): boolean {
    if (step.layers.at(-1) === wider.layers.at(-1) || isCatchAll(step)) return false;
    const segments = this.path.split("/");
    for (let place = 1; place <= Math.min(segments.length, SEGMENTS_MAX); place++) {
      const sibling = [...segments.slice(0, place), MADE_UP, ...segments.slice(place + 1)].join("/");
      if (alsoMatches(wider, sibling) && !alsoMatches(step, sibling)) return true;
    }
    return false;
  }
}

function isCatchAll(step: Step): boolean {
  return alsoMatches(step, `/${MADE_UP}`) && alsoMatches(step, `/${MADE_UP}/${MADE_UP}`);
}
