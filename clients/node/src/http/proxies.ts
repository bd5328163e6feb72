import { BlockList, isIPv4, isIPv6, SocketAddress } from "node:net";
import { type Raw, trimBlanks } from "./values.js";

const FORWARDED_LINES_MAX = 8;
const NAMED_NETWORKS = new Map([
  ["loopback", ["127.0.0.0/8", "::1"]],
  ["private", ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"]],
]);

/** Finds the client behind trusted proxies. Without a list, a private peer is believed for the last entry only. */
export class Proxies {
  // One BlockList would take an IPv4 address to be within ::/0.
  readonly #trusted = { ipv4: new BlockList(), ipv6: new BlockList() };
  readonly #areListed: boolean;

  constructor(trusted: readonly string[] | undefined) {
    this.#areListed = trusted !== undefined;
    for (const network of [trusted ?? [...NAMED_NETWORKS.keys()]].flat().flatMap((n) => NAMED_NETWORKS.get(n) ?? n)) {
      const [, address = "", bits] = [...(/^([^/]*)(?:\/(\d+))?$/.exec(network) ?? [])];
      if (!isIPv4(address) && !isIPv6(address)) {
        throw new TypeError(`a trusted proxy is an address, a network, "loopback" or "private", not "${network}"`);
      }
      const family = familyOf(address);
      this.#trusted[family].addSubnet(address, Number(bits || (family === "ipv4" ? 32 : 128)), family);
    }
  }

  /** A peer without an IP address, as on a Unix socket, counts as loopback. */
  client(peer: string | undefined, forwardedFor: Raw[]): string {
    let client = parseAddress(peer ?? "") ?? "127.0.0.1";
    if (forwardedFor.length === 0 || !this.#trusts(client)) return client;
    const entries = forwardedFor.slice(-FORWARDED_LINES_MAX).join(",").split(",").map(trimBlanks).filter(Boolean);
    for (const entry of entries.reverse()) {
      const address = parseAddress(entry);
      client = address ?? client;
      if (!address || !this.#areListed || !this.#trusts(address)) break;
    }
    return client;
  }

  #trusts(address: string): boolean {
    return this.#trusted[familyOf(address)].check(address, familyOf(address));
  }
}

function familyOf(address: string): "ipv4" | "ipv6" {
  return address.includes(":") ? "ipv6" : "ipv4";
}

/** Of "1.2.3.4:80", "[::1]:80" and "fe80::1%eth0" the address alone, in its one spelling. */
function parseAddress(entry: Raw): string | undefined {
  const [address] = (/^\[([^\]]*)/.exec(entry)?.[1] ?? /^([^:]*):[^:]*$/.exec(entry)?.[1] ?? entry).split("%");
  if (isIPv4(address)) return address;
  if (!isIPv6(address)) return undefined;
  const mapped = /^::ffff:(?=\d+\.)/;
  return (mapped.test(address) ? address : new SocketAddress({ address, family: "ipv6" }).address).replace(mapped, "");
}
