import type { Decision } from "./decision.js";

const OUTAGES = new Set(["UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED", "INTERNAL"]);

/** A call failed. */
export class HeadroomError extends Error {
  override name = "HeadroomError";

  constructor(
    /** One of the protocol's error codes, such as `INVALID_ARGUMENT`. */
    readonly code: string,
    message: string,
    /** The protocol's detail code, or "". Branch on the codes: a message may be reworded. */
    readonly detail = "",
  ) {
    super(message);
  }

  /** No node could answer. The `fail` option says whether such an error is thrown. */
  get isOutage(): boolean {
    return OUTAGES.has(this.code);
  }

  override toString(): string {
    return `${this.code}: ${this.message}`;
  }
}

/** `wait`, `lease` or `reserve` was not admitted. */
export class DeniedError extends Error {
  override name = "DeniedError";

  constructor(readonly decision: Decision) {
    const decider = decision.decidedBy ?? (decision.reason === "full" ? "a node that is full" : "a limit");
    super(decision.failure ?? `denied by ${decider}`);
  }
}

export function invalidArgument(message: string): HeadroomError {
  return new HeadroomError("INVALID_ARGUMENT", message);
}

export function hasCode(error: unknown, code: string): error is HeadroomError {
  return error instanceof HeadroomError && error.code === code;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
