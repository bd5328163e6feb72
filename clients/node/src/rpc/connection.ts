import { once } from "node:events";
import net from "node:net";
import tls from "node:tls";
import { messageOf } from "../errors.js";
import type { Address } from "./address.js";
import type { LoopClock } from "./clock.js";
import { Frames } from "./frames.js";
import type { Fields } from "./shape.js";
import { decodeResponse, encodeRequest } from "./wire.js";

const SILENT = "did not answer in time";

export interface Settings {
  clock: LoopClock;
  tls: tls.ConnectionOptions | undefined;
  token: string | undefined;
  lookupWaitMs: number;
}

export interface Attempt {
  method: string;
  params: Fields;
  /** A node that sends nothing for so long is silent, and its connection is reset. */
  patienceMs: number;
  deadline: number;
}

/** What an attempt ends with if the node does not answer it. */
export class NoAnswer {
  constructor(
    readonly reason: string,
    readonly wasSent: boolean,
    readonly timedOut: boolean,
  ) {}
}

interface Pending {
  attempt: Attempt;
  startedAt: number;
  resolve: (outcome: unknown) => void;
}

/** One connection to a node, which carries any number of requests at once. It never keeps the process alive. */
export class Connection {
  isClosed = false;
  readonly #pending = new Map<number, Pending>();
  readonly #unsent = new Map<number, Uint8Array>();
  readonly #frames = new Frames();
  #tcp: net.Socket | undefined;
  /** `#tcp`, or TLS over it, once it is ready. */
  #stream: net.Socket | undefined;
  #msgid = 0;
  #heardAt = 0;

  constructor(
    private readonly address: Address,
    private readonly settings: Settings,
  ) {
    this.#open().catch(this.#fail);
  }

  /** Resolves with the result, a HeadroomError or NoAnswer. The requests of one turn of the loop share a write. */
  send(attempt: Attempt): Promise<unknown> {
    const msgid = ++this.#msgid;
    const request = encodeRequest(msgid, attempt.method, attempt.params);
    if (this.#unsent.size === 0) setImmediate(this.#flush);
    this.#unsent.set(msgid, request);
    return new Promise((resolve) => this.#pending.set(msgid, { attempt, startedAt: this.settings.clock.now, resolve }));
  }

  /** Nobody waits for the answer: a refused token shows in the requests that follow. */
  authenticate(): void {
    if (this.settings.token) this.#stream?.write(encodeRequest(0, "auth", { token: this.settings.token }));
  }

  /** Ends the attempts whose time is up. */
  expire(): void {
    const { now } = this.settings.clock;
    for (const [msgid, { attempt, startedAt }] of this.#pending) {
      if (now >= Math.max(startedAt, this.#heardAt) + attempt.patienceMs) this.close(SILENT);
      else if (now >= attempt.deadline) this.#abandon(msgid, SILENT);
    }
    if (!this.#stream && this.#pending.size === 0) this.close(SILENT); // Connecting would keep the process alive.
  }

  close(reason: string): void {
    if (this.isClosed) return;
    this.isClosed = true;
    // A stalled node that wakes up drops the requests of a connection that was reset. Their retries went elsewhere.
    if (this.#stream && this.#pending.size > 0 && this.#tcp?.writable) this.#tcp.resetAndDestroy();
    this.#stream?.destroy();
    this.#tcp?.destroy();
    for (const msgid of this.#pending.keys()) this.#abandon(msgid, reason);
  }

  async #open(): Promise<void> {
    const { host } = this.address;
    let stream = await this.#connect(await this.address.resolve(this.settings.lookupWaitMs));
    this.#watch(stream);
    if (this.settings.tls) {
      stream = tls.connect({ servername: net.isIP(host) ? "" : host, ...this.settings.tls, host, socket: stream });
      this.#watch(stream);
      await once(stream, "secureConnect");
    }
    this.#heardAt = this.settings.clock.now;
    this.#stream = stream.on("data", this.#read);
    this.authenticate();
    this.#flush();
  }

  async #connect([host, ...others]: string[]): Promise<net.Socket> {
    if (this.isClosed) throw new Error(SILENT);
    this.#heardAt = this.settings.clock.now;
    const { port } = this.address;
    this.#tcp = net.connect({ host, port, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 });
    try {
      await once(this.#tcp, "connect");
      this.#heardAt = this.settings.clock.now;
      return this.#tcp;
    } catch (error) {
      if (others.length === 0) throw error;
      return this.#connect(others);
    }
  }

  #watch(socket: net.Socket): void {
    const ended = this.close.bind(this, "closed the connection");
    socket.unref().on("error", this.#fail).on("end", ended).on("close", ended);
  }

  readonly #fail = (error: unknown): void => {
    this.close(`failed: ${messageOf(error)}`);
  };

  readonly #flush = (): void => {
    if (!this.#stream || this.#unsent.size === 0) return;
    this.#stream.write(Buffer.concat([...this.#unsent.values()]));
    this.#unsent.clear();
  };

  readonly #read = (chunk: Buffer): void => {
    this.#heardAt = this.settings.clock.now;
    try {
      for (const message of this.#frames.push(chunk)) {
        const { msgid, outcome } = decodeResponse(message);
        this.#finish(msgid, outcome);
      }
    } catch {
      this.close("does not speak MessagePack-RPC: is this the node's RPC port?");
    }
  };

  #abandon(msgid: number, reason: string): void {
    const wasSent = !this.#unsent.delete(msgid);
    this.#finish(msgid, new NoAnswer(`${this.address.toString()} ${reason}`, wasSent, reason === SILENT));
  }

  #finish(msgid: number, outcome: unknown): void {
    this.#pending.get(msgid)?.resolve(outcome);
    this.#pending.delete(msgid);
  }
}
