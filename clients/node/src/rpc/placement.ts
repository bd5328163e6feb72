/** Which node owns a request's counters, by the rules of "Direct routing" in docs/internals/clients.md. No I/O. */

import { HeadroomError } from "../errors.js";
import { placementHash } from "../siphash.js";
import type { Address } from "./address.js";
import { bytes, type Fields, integer, list, map, text } from "./shape.js";

/** A client that makes few calls needs no connection to every node. */
const CALLS_PER_QUESTION = 16;
const REFRESH_MS = 5000;
const RETRY_MS_MIN = 1000;
const RETRY_MS_MAX = 30_000;
const OLD_NODE_MS = 300_000;
const ROUTES_MAX = 32;
/** Hashing more would take longer than a forward. */
const HASHED_BYTES_MAX = 256;

type Placement = ReturnType<typeof readPlacement>;

function readPlacement(result: Fields) {
  const routes = list(result.routes).slice(0, ROUTES_MAX).map(map).map((route) => ({
    limit: text(route.limit),
    by: list(route.by).map(text),
    when: Object.entries(map(route.when)).map(([name, hashes]) => [name, new Set(list(hashes).map(integer))] as const),
    hashKey: bytes(route.hash_key, 16),
  }));
  const throttleKey = bytes(result.throttle_hash_key, 16);
  // Two clusters may have a region of the same name, and share no counters. Their hash keys differ.
  const region = `${throttleKey.toString("hex")} ${text(result.region)}`;
  return { region, owned: bytes(result.owned, 512), routes, throttleKey };
}

function owns(placement: Placement, partition: number): boolean {
  return ((placement.owned[partition >> 3] >> (partition & 7)) & 1) === 1;
}

function partitionOf({ routes, throttleKey }: Placement, method: string, params: Fields): number | undefined {
  const asBytes = (value: unknown) => Buffer.from(String(value));
  if (method === "throttle") {
    const key = asBytes(params.key);
    return key.length <= HASHED_BYTES_MAX ? placementHash(throttleKey, key) >>> 20 : undefined;
  }
  const attributes = (params.attributes ?? {}) as Fields;
  const has = (name: string) => attributes[name] != null;
  const route = routes.find(
    ({ limit, by, when }) =>
      by.every(has) &&
      (!Array.isArray(params.limits) || params.limits.includes(limit)) &&
      when.every(([name, hashes]) => has(name) && hashes.has(placementHash(throttleKey, asBytes(attributes[name])))),
  );
  if (!route) return undefined;
  const values = route.by.map((name) => asBytes(attributes[name]));
  const key = Buffer.concat(values.flatMap((value) => [Buffer.from([value.length, value.length >> 8]), value]));
  return key.length - 2 * values.length <= HASHED_BYTES_MAX ? placementHash(route.hashKey, key) >>> 20 : undefined;
}

interface Known {
  placement?: Placement;
  askAt: number;
  retryMs: number;
}

/** What each node has said that it owns. A node is known only while it answers. */
export class Owners {
  readonly #nodes: Map<Address, Known>;
  #calls = 0;

  constructor(nodes: Address[]) {
    this.#nodes = new Map(nodes.map((node) => [node, { askAt: 0, retryMs: RETRY_MS_MIN }]));
  }

  /** Counts a call. The caller asks the node that is returned for its placement, and passes that to `learn`. */
  nextToAsk(): Address | undefined {
    if (++this.#calls % CALLS_PER_QUESTION !== 0) return undefined;
    const [node, known] = [...this.#nodes].reduce((a, b) => (b[1].askAt < a[1].askAt ? b : a));
    if (performance.now() < known.askAt) return undefined;
    known.askAt = performance.now() + REFRESH_MS;
    return node;
  }

  learn(node: Address, outcome: unknown): void {
    const known = this.#nodes.get(node);
    if (!known) return;
    known.placement = undefined;
    if (outcome instanceof HeadroomError) {
      known.askAt = performance.now() + (outcome.code === "UNIMPLEMENTED" ? OLD_NODE_MS : known.retryMs);
      known.retryMs = Math.min(2 * known.retryMs, RETRY_MS_MAX);
      return;
    }
    known.retryMs = RETRY_MS_MIN;
    try {
      known.placement = readPlacement(map(outcome));
    } catch {
      // The node tells nothing that can be used, as a standalone one does. It gets its requests by forwarding.
    }
  }

  forget(node: Address): void {
    const known = this.#nodes.get(node);
    if (!known?.placement) return;
    known.placement = undefined;
    known.askAt = performance.now() + RETRY_MS_MIN;
  }

  /** The owner, if that is known and is another node than the current one. */
  find(current: Address, method: string, params: Fields): Address | undefined {
    const own = this.#nodes.get(current)?.placement;
    const partition = own && partitionOf(own, method, params);
    if (!own || partition === undefined || owns(own, partition)) return undefined;
    for (const [node, { placement }] of this.#nodes) {
      if (placement?.region === own.region && owns(placement, partition)) return node;
    }
    return undefined;
  }
}
