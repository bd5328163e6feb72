import { once } from "node:events";
import net from "node:net";
import { decodeMultiStream, encode } from "@msgpack/msgpack";
import { type Fields, list, map, text } from "../rpc/shape.js";
import { TestNode } from "./test-node.js";

const RESULTS = new Map<string, Fields>([
  ["auth", { name: "test", role: "admin" }],
  ["placement", {}],
  ["charge", { charged: true }],
  ["refund", { refunded: true }],
  ["reset", { reset: true }],
  ["report", { reported: true }],
  ["release", { released: true }],
  ["renew", { renewed: true, ttl_ms: 60_000 }],
]);

/** A request as the protocol has it. */
export interface FakeCall {
  readonly method: string;
  readonly params: Fields;
}

interface Step {
  times: number;
  denial?: { limit: string; retryAfterMs: number };
}

/**
 * A stand-in for machines without `headroomd`. It speaks the real protocol, but counts nothing: each decision is the
 * next of its script, and after the script it allows.
 */
export class FakeNode extends TestNode {
  /** What it was asked, in order, except `auth` and `placement`. */
  readonly calls: FakeCall[] = [];
  readonly #script: Step[] = [];
  readonly #sockets = new Set<net.Socket>();
  readonly #server: net.Server;

  /** @internal */
  constructor(server: net.Server) {
    super(`127.0.0.1:${(server.address() as net.AddressInfo).port}`);
    this.#server = server.unref().on("connection", (socket) => {
      this.#sockets.add(socket.unref().on("close", () => this.#sockets.delete(socket)));
      this.#serve(socket).catch(() => socket.destroy());
    });
  }

  allow(times = 1): this {
    return this.#add({ times });
  }

  deny({ limit = "test", retryAfterMs = 1000, times = 1 } = {}): this {
    return this.#add({ times, denial: { limit, retryAfterMs: Math.ceil(retryAfterMs) } });
  }

  readonly close = async (): Promise<void> => {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  };

  #add(step: Step): this {
    if (!(step.times >= 1 && Math.floor(step.times) === step.times)) {
      throw new RangeError(`times is a whole number of at least 1, not ${step.times}`);
    }
    this.#script.push(step);
    return this;
  }

  async #serve(socket: net.Socket): Promise<void> {
    for await (const request of decodeMultiStream(socket)) {
      const [, msgid, method, params] = list(request);
      const result = this.#answer(text(method), map(list(params)[0] ?? {}));
      const error = result ? null : `UNIMPLEMENTED: the fake node has no method ${text(method)}`;
      socket.write(encode([1, msgid, error, result ?? null], { ignoreUndefined: true }));
    }
  }

  #answer(method: string, params: Fields): Fields | Fields[] | undefined {
    if (method !== "auth" && method !== "placement") this.calls.push({ method, params });
    if (method === "check" || method === "throttle") return this.#decide(params);
    if (method === "check_many") return list(params.requests).map((request) => this.#decide(map(request)));
    return RESULTS.get(method);
  }

  /** A peek shows the next decision, and leaves it in the script. */
  #decide({ peek, cost, limits = ["test"] }: Fields): Fields {
    // Middleware asks which limits apply with a peek of cost 0, which passes.
    const step = peek && cost === 0 ? undefined : this.#script.at(0);
    if (step && !peek && --step.times === 0) this.#script.shift();
    const denial = step?.denial;
    const waitMs = denial?.retryAfterMs ?? 0;
    const verdict = { allowed: !denial, retry_after_ms: waitMs };
    const row = { ...verdict, mode: "enforce", limit: 1, remaining: 0, reset_after_ms: waitMs, window_ms: 1000 };
    return {
      ...verdict,
      action: denial ? "deny" : "allow",
      decided_by: denial?.limit,
      delay_ms: 0,
      limits: (denial ? [denial.limit] : list(limits)).map((name) => ({ name, ...row })),
      node: "fake",
      region: "test",
    };
  }
}

export async function startFake(): Promise<FakeNode> {
  const server = net.createServer({ noDelay: true });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return new FakeNode(server);
}
