import { setImmediate } from "node:timers/promises";
import { HeadroomError } from "../errors.js";
import { sleep } from "../time.js";
import type { Address } from "./address.js";
import { Call, DECIDES } from "./call.js";
import { LoopClock } from "./clock.js";
import { Connection, NoAnswer, type Settings } from "./connection.js";
import { Owners } from "./placement.js";
import { type Fields, list, map, text } from "./shape.js";
import { parseError } from "./wire.js";

/** Clients go back to their first node, so that the load evens out after a rolling restart. */
const RETURN_AFTER_MS = 30_000;
/** Twice as long as an owner waits for another, since the current node can take over. */
const DIRECT_PATIENCE_MS = 200;
/** So many nodes stand for all, since a call has no time for many more silent ones. */
const OUTAGE_NODES = 3;
/** Degraded answers move the client on to another node at most so often. */
const MOVE_INTERVAL_MS = 100;
/** For so long, they do not move it to a node that has not answered. It may be on the same side of a partition. */
const AVOID_MS = 5000;
/** Once a report's cost of 0 is refused, reports have none for so long, or until a decision is refundable. */
const REPORT_COSTS_AFTER_MS = 30_000;

export interface FailoverOptions extends Pick<Settings, "tls" | "token"> {
  timeoutMs: number;
  /** For all but decisions: some of those methods must wait for a failover to end. */
  longTimeoutMs: number;
  direct: boolean;
}

/** Takes each call to a node of the region, and to the next if that one fails. */
export class Failover {
  /** A node that sends nothing for so long is left. */
  readonly patienceMs: number;
  readonly #connections = new Map<Address, Connection>();
  readonly #clock: LoopClock;
  readonly #settings: Settings;
  readonly #owners: Owners | undefined;
  readonly #first: Address;
  #current: Address;
  #returnAt = 0;
  #moveAt = 0;
  #reportCostsAt = 0;
  readonly #failedAt = new Map<Address, number>();
  #answers = 0;
  /** While all nodes fail, calls fail at once with this reason, but for one probe now and then. */
  #outage: { reason: string; probeAt: number } | undefined;

  constructor(
    private readonly nodes: Address[],
    private readonly options: FailoverOptions,
  ) {
    this.patienceMs = options.timeoutMs / 4;
    this.#clock = new LoopClock(this.patienceMs / 8, () => {
      for (const connection of this.#connections.values()) connection.expire();
    });
    this.#settings = { ...options, clock: this.#clock, lookupWaitMs: Math.min(50, this.patienceMs / 4) };
    this.#owners = options.direct && nodes.length > 1 ? new Owners(nodes) : undefined;
    this.#first = this.#current = nodes[Math.floor(Math.random() * nodes.length)];
  }

  /** The result, or a HeadroomError. */
  call(method: string, params: Fields): Promise<unknown> {
    const timeoutMs = DECIDES.has(method) ? this.options.timeoutMs : this.options.longTimeoutMs;
    return this.#complete(new Call(method, params, timeoutMs), this.#clock.now + timeoutMs);
  }

  /** For each check its result, or a HeadroomError. Those that fail within the batch are retried on their own. */
  async checkMany(checks: Fields[]): Promise<unknown[]> {
    const { timeoutMs } = this.options;
    const deadline = this.#clock.now + timeoutMs;
    const calls = checks.map((params) => new Call("check", params, timeoutMs));
    const batch = new Call("check_many", { requests: calls.map((call) => call.params) }, timeoutMs);
    batch.isRepeatable = true;
    const results = await this.#complete(batch, deadline);
    if (results instanceof HeadroomError) return calls.map(() => results);
    return Promise.all(
      calls.map((call, index) => {
        const result = map(list(results)[index]);
        call.isInDoubt = batch.isInDoubt;
        call.record("error" in result ? parseError(text(result.error)) : result);
        return call.isDone ? Promise.resolve(call.outcome) : this.#complete(call, deadline);
      }),
    );
  }

  async close(): Promise<void> {
    await setImmediate(); // A wait that has just been aborted starts its refund first.
    await this.#clock.idle();
    for (const connection of this.#connections.values()) connection.close("was left by close()");
  }

  async #complete(call: Call, deadline: number): Promise<unknown> {
    const startedAt = performance.now();
    if (this.#outage) {
      if (startedAt < this.#outage.probeAt) return new HeadroomError("UNAVAILABLE", this.#outage.reason);
      this.#outage.probeAt = startedAt + this.patienceMs; // This call is the probe.
    }
    if (startedAt >= this.#returnAt) this.#current = this.#first;
    if (startedAt < this.#reportCostsAt) call.dropZeroCost();
    const failures = new Map<Address, string>();
    const answers = this.#answers;
    await this.#clock.during(async () => {
      if (this.#owners && !this.#outage) await this.#tryOwner(this.#owners, call, deadline, failures);
      await this.#tryInTurn(call, deadline, failures);
    });
    if (call.wasCostRefused) this.#reportCostsAt = performance.now() + REPORT_COSTS_AFTER_MS;
    else if ((call.outcome as Fields | null | undefined)?.refundable === true) this.#reportCostsAt = 0;
    // A call that is done although its answer was lost has made only one attempt.
    if (!call.isDone && this.#answers === answers && failures.size >= Math.min(this.nodes.length, OUTAGE_NODES)) {
      const now = performance.now();
      const pauseMs = Math.min(Math.max(now - startedAt, 100), 1000);
      this.#outage = { reason: [...failures.values()].join("; "), probeAt: now + pauseMs };
    }
    return call.outcome;
  }

  /** Makes at most one attempt, and leaves the current node as it is. */
  async #tryOwner(owners: Owners, call: Call, deadline: number, failures: Map<Address, string>): Promise<void> {
    if (call.method !== "check" && call.method !== "throttle") return;
    const due = owners.nextToAsk();
    if (due) void this.#clock.during(() => this.#askPlacement(owners, due));
    const owner = call.isRepeatable && owners.find(this.#current, call.method, call.params);
    if (!owner) return;
    const problem = await this.#attempt(owner, call, deadline, DIRECT_PATIENCE_MS);
    if (problem) failures.set(owner, problem.reason);
    if (!call.isDone || isDegraded(call.outcome)) owners.forget(owner);
  }

  async #askPlacement(owners: Owners, node: Address): Promise<void> {
    const call = new Call("placement", {}, this.patienceMs);
    await this.#attempt(node, call, this.#clock.now + this.patienceMs);
    owners.learn(node, call.outcome);
  }

  async #tryInTurn(call: Call, deadline: number, failures: Map<Address, string>): Promise<void> {
    let node = this.#current;
    let pauseMs = 10;
    let refusals = 0;
    // One refusal more than there are nodes, because the first may be an old connection's to a node that is back.
    while (!call.isDone && refusals <= this.nodes.length && this.#clock.now < deadline) {
      const problem = await this.#attempt(node, call, deadline);
      if (problem) {
        if (!problem.timedOut) refusals++;
        failures.set(node, problem.reason);
        node = this.#leave(node, failures);
        continue;
      }
      this.#outage = undefined;
      refusals = 0;
      failures.delete(node);
      if (node === this.#current && isDegraded(call.outcome)) this.#moveOn();
      if (call.needsPause) {
        await sleep(Math.min((pauseMs * (1 + Math.random())) / 2, deadline - this.#clock.now));
        pauseMs = Math.min(2 * pauseMs, 200);
        node = this.#after(node, failures);
      }
    }
  }

  /** Returns what went wrong if the node has not answered. */
  async #attempt(node: Address, call: Call, deadline: number, patienceMsMax = Infinity): Promise<NoAnswer | undefined> {
    let connection = this.#connections.get(node);
    if (!connection || connection.isClosed) {
      connection = new Connection(node, this.#settings);
      this.#connections.set(node, connection);
    }
    if (call.wasUnauthenticated) connection.authenticate();
    // What cannot be sent again gains nothing from giving up early.
    const patienceMs = Math.min(this.patienceMs * (call.isRepeatable ? 1 : 2), patienceMsMax);
    const outcome = await connection.send({ method: call.method, params: call.params, patienceMs, deadline });
    call.record(outcome);
    if (outcome instanceof NoAnswer) {
      this.#failedAt.set(node, performance.now());
      return outcome;
    }
    this.#answers++;
    return undefined;
  }

  /** All nodes in turn, with this one last. */
  #ringAfter(node: Address): Address[] {
    const next = this.nodes.indexOf(node) + 1;
    return [...this.nodes.slice(next), ...this.nodes.slice(0, next)];
  }

  /** The next node in the ring, but one that has failed only if all have. */
  #after(node: Address, failures: Map<Address, string>): Address {
    const ring = this.#ringAfter(node);
    return ring.find((other) => !failures.has(other)) ?? ring[0];
  }

  #leave(node: Address, failures: Map<Address, string>): Address {
    const next = this.#after(node, failures);
    this.#owners?.forget(node);
    if (this.#current === node) this.#moveTo(next);
    return next;
  }

  /** The current node may be in a minority, where it answers for as long as the partition lasts. */
  #moveOn(): void {
    const now = performance.now();
    if (now < this.#moveAt) return;
    this.#moveAt = now + MOVE_INTERVAL_MS;
    const isUsable = (node: Address) => now - (this.#failedAt.get(node) ?? -Infinity) >= AVOID_MS;
    this.#moveTo(this.#ringAfter(this.#current).find(isUsable) ?? this.#current);
  }

  #moveTo(node: Address): void {
    this.#current = node;
    this.#returnAt = performance.now() + RETURN_AFTER_MS;
  }
}

function isDegraded(outcome: unknown): boolean {
  return Array.isArray(outcome) ? outcome.some(isDegraded) : (outcome as Fields | null)?.degraded === true;
}
