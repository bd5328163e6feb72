import dns from "node:dns";
import { isIP } from "node:net";
import { setTimeout } from "node:timers/promises";

const DEFAULT_PORT = 7400;

/** A node's host and port, with the IP addresses that its name had last. */
export class Address {
  readonly host: string;
  readonly port: number;
  #ips: string[] = [];
  #lookup: Promise<Error | null> | undefined;
  #turn = Math.floor(Math.random() * 2 ** 16);

  constructor(text: string) {
    const parts = /^(?:tcp:\/\/)?(?:\[(?<v6>[^\]]+)\]|(?<name>[\w.-]+))(?::(?<port>\d+))?$/.exec(text.trim());
    const { v6 = "", name = "", port = "" } = { ...parts?.groups };
    this.host = isIP(v6) ? v6 : name;
    this.port = Number(port || DEFAULT_PORT);
    if (!this.host || this.port < 1 || this.port > 65535) {
      throw new TypeError(`a node is HOST, HOST:PORT or [IPV6]:PORT of its RPC port, not "${text}"`);
    }
    // dns.lookup waits in libuv's thread pool behind the application's hashing and file work, so the first is early.
    if (!isIP(this.host)) void this.#lookUp();
  }

  /** The addresses to try, each time from another one. If DNS fails or takes over `waitMs`, they are the last ones. */
  async resolve(waitMs: number): Promise<string[]> {
    if (isIP(this.host)) return [this.host];
    const lookup = this.#lookUp();
    const error = await (this.#ips.length > 0 ? Promise.race([lookup, setTimeout(waitMs)]) : lookup);
    if (this.#ips.length === 0) throw error ?? new Error("the name has no address");
    const first = this.#turn++ % this.#ips.length;
    return [...this.#ips.slice(first), ...this.#ips.slice(0, first)];
  }

  toString(): string {
    return this.host.includes(":") ? `[${this.host}]:${this.port}` : `${this.host}:${this.port}`;
  }

  /** One at a time, so that a dead DNS server cannot fill the thread pool. */
  #lookUp(): Promise<Error | null> {
    return (this.#lookup ??= new Promise((resolve) => {
      dns.lookup(this.host, { all: true }, (error, found) => {
        if (!error) this.#ips = found.map(({ address }) => address).sort();
        this.#lookup = undefined;
        resolve(error);
      });
    }));
  }
}
