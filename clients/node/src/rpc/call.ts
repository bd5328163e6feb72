import { randomUUID } from "node:crypto";
import { HeadroomError } from "../errors.js";
import { NoAnswer } from "./connection.js";
import type { Fields } from "./shape.js";
import { unknownKey } from "./wire.js";

export const DECIDES = new Set(["check", "check_many", "throttle"]);
const IDEMPOTENT = new Set([
  "renew", "release", "reset", "explain", "status", "members", "hot_keys", "incidents", "limits.list", "limits.get",
  "overrides.get", "overrides.list", "placement", "usage",
]);
const TRANSIENT = new Set(["UNAVAILABLE", "DEADLINE_EXCEEDED"]);
/** The parameters that a request can do without if an older node refuses them. */
const HINTS = new Set([
  "id_ttl_ms", "windows", "max_wait_ms", "max_delay_ms", "other_path", "full_path", "other_full_path", "delay_left_ms",
  "written_path", "written_full_path",
]);

/**
 * One request over all its attempts, without I/O.
 *
 * A request is *in doubt* if it was sent and nothing says that the node has not carried it out. It is then sent again
 * only if that cannot charge twice: it has an id, or its method is idempotent.
 */
export class Call {
  readonly params: Fields;
  /** The result, or the latest HeadroomError. */
  outcome: unknown;
  isDone = false;
  isInDoubt = false;
  isRepeatable: boolean;
  wasUnauthenticated = false;
  wasCostRefused = false;
  #hasGeneratedId = false;
  #idExpiresAt = Infinity;

  constructor(
    readonly method: string,
    params: Fields,
    timeoutMs: number,
  ) {
    this.params = Object.assign({}, params); // V8 is slow to add keys to a spread.
    this.isRepeatable = IDEMPOTENT.has(method) || params.id != null || params.peek === true;
    const adjusts = (method === "charge" || method === "refund") && "attributes" in params;
    if (!this.isRepeatable && (method === "check" || method === "throttle" || adjusts)) {
      this.params.id = randomUUID();
      this.params.id_ttl_ms = Math.ceil(timeoutMs) + 1000;
      this.isRepeatable = this.#hasGeneratedId = true;
      this.#idExpiresAt = performance.now() + timeoutMs + 1000;
    }
  }

  /** The node has answered that it may do better after a pause, or that another node may. */
  get needsPause(): boolean {
    return !this.isDone && this.outcome instanceof HeadroomError && TRANSIENT.has(this.outcome.code);
  }

  /** Takes what an attempt ended with: a result, a HeadroomError or NoAnswer. */
  record(outcome: unknown): void {
    if (outcome instanceof NoAnswer) {
      this.outcome = new HeadroomError("UNAVAILABLE", outcome.reason);
      this.isDone = !this.#mayRetry(outcome.wasSent);
    } else {
      this.outcome = outcome;
      this.isDone = !(outcome instanceof HeadroomError && this.#recover(outcome));
    }
  }

  /** A node that refuses a report's cost of 0 refunds nothing anyway. False: the request has none. */
  dropZeroCost(): boolean {
    return this.method === "report" && this.params.cost === 0 && this.#dropHint("cost");
  }

  /** True if the request is worth another attempt, for which it may have been changed. */
  #recover(error: HeadroomError): boolean {
    const key = unknownKey(error);
    const needsNewerNode = this.method === "throttle" && (error.detail === "OLDER_NODE" || key === "id");
    if (this.#hasGeneratedId && (error.detail === "IDS_FULL" || needsNewerNode)) return this.#dropId(error);
    if (TRANSIENT.has(error.code)) {
      // A decision is all or nothing. An adjustment may have been carried out in part.
      return this.#mayRetry(error.code !== "UNAVAILABLE" || !DECIDES.has(this.method));
    }
    // The node may have learnt the token since the connection was opened.
    if (error.code === "UNAUTHENTICATED" && !this.wasUnauthenticated) return (this.wasUnauthenticated = true);
    if (key === "cost" && this.dropZeroCost()) return (this.wasCostRefused = true);
    return key !== undefined && HINTS.has(key) && this.#dropHint(key);
  }

  #mayRetry(isInDoubt: boolean): boolean {
    this.isInDoubt ||= isInDoubt;
    // A deadline does not count the event loop's stalls, so a call can outlast its id.
    return !this.isInDoubt || (this.isRepeatable && performance.now() < this.#idExpiresAt);
  }

  /** An answer that cannot be retried is better than none, unless an earlier attempt may have been charged. */
  #dropId(error: HeadroomError): boolean {
    if (this.isInDoubt && this.method === "throttle") {
      this.outcome = new HeadroomError("UNAVAILABLE", `its answer was lost, and then: ${error.toString()}`);
    }
    this.params.id = this.params.id_ttl_ms = undefined;
    this.isRepeatable = this.#hasGeneratedId = false;
    return !this.isInDoubt;
  }

  #dropHint(key: string): boolean {
    const requests = this.method === "check_many" ? (this.params.requests as Fields[]) : [this.params];
    const holders = requests.filter((request) => request[key] !== undefined);
    for (const request of holders) request[key] = undefined;
    return holders.length > 0;
  }
}
