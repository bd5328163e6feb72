/** The results of `usage` and of the methods for overrides. */

import { integer, map, optional, text } from "./rpc/shape.js";

/** What a key has used of one limit. */
export interface Usage {
  readonly name: string;
  /** It may exceed `limit`. A strict global cap has none, since no region knows its total. */
  readonly used?: number;
  readonly limit: number;
  readonly resetAfterMs?: number;
  /** `used` of the last period, with `keep_previous`. */
  readonly previous?: number;
  /** The figures may differ from what was spent, as while a region is cut off. */
  readonly estimate: boolean;
  /** How far `used` may be off: "exact", "brief", "pending" or "loss". Treat any other as "loss". */
  readonly accuracy: string;
  /** The same for `previous`. */
  readonly previousAccuracy: string;
}

/** One key's own amount of a limit. */
export interface Override {
  readonly id: string;
  readonly limit?: string;
  readonly amount: number;
  readonly ttlMs?: number;
  readonly note?: string;
  readonly setAtMs: number;
  readonly state: "active" | "no_limit" | "other_key" | "unsupported";
}

export function readUsage(row: unknown): Usage {
  const fields = map(row);
  const unnamed = fields.estimate === true ? "loss" : "exact"; // a node of an earlier release names no class
  return {
    name: text(fields.name),
    used: optional(integer, fields.used),
    limit: integer(fields.limit),
    resetAfterMs: optional(integer, fields.reset_after_ms),
    previous: optional(integer, fields.previous),
    estimate: fields.estimate === true,
    accuracy: optional(text, fields.accuracy) ?? unnamed,
    previousAccuracy: optional(text, fields.previous_accuracy) ?? unnamed,
  };
}

export function readOverride(result: unknown): Override {
  const fields = map(result);
  return {
    id: text(fields.id),
    limit: optional(text, fields.limit),
    amount: integer(fields.amount),
    ttlMs: optional(integer, fields.ttl_ms),
    note: optional(text, fields.note),
    setAtMs: integer(fields.set_at_ms),
    state: text(fields.state) as Override["state"],
  };
}
