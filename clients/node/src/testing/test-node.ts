import { Client } from "../client.js";
import type { ClientOptions } from "../options.js";

/** A node on loopback, real or scripted. It keeps no process alive. */
export abstract class TestNode {
  constructor(
    /** For the option `nodes`. */
    readonly address: string,
  ) {}

  /** A client that throws if the node does not answer, waits 30 s on a loaded machine, and asks for each decision. */
  client(options: Omit<ClientOptions, "nodes"> = {}): Client {
    return new Client({ fail: "throw", timeoutMs: 30_000, rememberDenials: false, ...options, nodes: this.address });
  }

  /** Stops the node, so that its clients have an outage. It may be called again. */
  abstract readonly close: () => Promise<void>;

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
