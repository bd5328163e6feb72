/** Which spelling of a request's path is checked, so that no other one escapes a limit. */

import { hasCode } from "../errors.js";
import type { Fields } from "../rpc/shape.js";
import type { Session } from "../session.js";
import type { Checked } from "./charges.js";
import { literalPath, normalPath } from "./path.js";
import { type Raw, toRaw, toValue } from "./values.js";

/** Which spellings of a path the application's router tells apart. */
export interface Routing {
  caseSensitive: boolean;
  /** A trailing slash makes another route. */
  strict: boolean;
}

/** One spelling of the routed path and of the full path. */
type Paths = readonly [string, string];

function each([path, fullPath]: Paths, spell: (path: string) => string): Paths {
  const spelt = spell(path);
  return [spelt, fullPath === path ? spelt : spell(fullPath)];
}

function differ(a: Paths, b: Paths): boolean {
  return a[0] !== b[0] || a[1] !== b[1];
}

function unless(same: string, path: string | undefined): string | undefined {
  return path === same ? undefined : path;
}

/** The checks of one request. */
export class Spellings {
  constructor(
    private readonly routing: Routing,
    private readonly session: Session,
    /** Checks the request with this attribute `path`, and these parameters for its other readings. */
    private readonly ask: (path: string, readings: Fields) => Promise<Checked>,
  ) {}

  async check(raw: readonly [Raw, Raw]): Promise<Checked> {
    const [checked, paths] = await this.#checkNormal(raw);
    if (!checked.decision.allowed || checked.decision.reason !== "rule") return checked;
    // An allow rule must hold for the literal path too. It has charged nothing, so that check takes its place.
    const literal = each(raw, literalPath);
    return differ(this.#fold(literal), paths) ? this.#ask(this.#fold(literal), literal) : checked;
  }

  /**
   * Spellings that reach one route share the counters of one: lower case, without a trailing slash. But a limit that
   * is written for "/getUser" must not miss that path, so a spelling stays if it meets all those limits and more.
   */
  async #checkNormal(raw: Paths): Promise<[Checked, Paths]> {
    const written = each(raw, (path) => normalPath(path));
    const withDots = each(raw, (path) => normalPath(path, true));
    const folded = this.#fold(written);
    // The routers take ".." for a name, so that reading has the key that the application sees.
    if (differ(withDots, written)) return [await this.#ask(folded, withDots, this.#fold(withDots)), folded];
    if (differ(folded, written)) {
      const usual = await this.#askIfCovers(folded, written, written);
      if (usual) return [usual, folded];
      const own = await this.#askIfCovers(written, written, folded);
      if (own) {
        const advice = "set fold_case for the attribute path, and write it without a trailing slash";
        this.session.warn(`a limit on ${JSON.stringify(written[1])} misses other spellings`, advice, "request");
        return [own, written];
      }
    }
    return [await this.#ask(folded, written), folded];
  }

  /** The node refuses the check, and charges nothing, if `others` meet a limit that `paths` do not. */
  async #askIfCovers(paths: Paths, written: Paths, others: Paths): Promise<Checked | undefined> {
    try {
      return await this.#ask(paths, written, others);
    } catch (error) {
      if (hasCode(error, "INVALID_ARGUMENT")) return undefined;
      throw error;
    }
  }

  /** Keys from the path are read from `written`, since ids may differ only in case. */
  #ask([path, fullPath]: Paths, written: Paths, others?: Paths): Promise<Checked> {
    const full_path = unless(path, fullPath);
    const other_full_path = full_path && unless(fullPath, others?.[1]);
    const written_path = unless(path, written[0]);
    const written_full_path = full_path && unless(fullPath, written[1]);
    const other_path = unless(path, others?.[0]);
    return this.ask(path, { full_path, other_path, other_full_path, written_path, written_full_path });
  }

  #fold(paths: Paths): Paths {
    const { caseSensitive, strict } = this.routing;
    return each(paths, (path) => {
      const cased = caseSensitive ? path : toValue(toRaw(path.toLowerCase()));
      return !strict && cased.length > 1 && cased.endsWith("/") ? cased.slice(0, -1) : cased;
    });
  }
}
