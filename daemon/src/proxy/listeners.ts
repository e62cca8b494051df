import { readFile } from "node:fs/promises";
import { SocketAddress } from "node:net";

const LISTEN = "0A";
/** The engine's DNS server, which is in every container. */
const RESOLVER = "127.0.0.11";

/** An address and TCP port on which a program accepts connections. */
export interface Listener {
  /** Empty: all addresses. */
  address: string;
  port: number;
}

/** What listens in the network namespace of a process; nothing if it has ended. */
export async function listenersOf(pid: number): Promise<Listener[]> {
  // a kernel may have no IPv6
  const tables = ["tcp", "tcp6"].map((name) =>
    readFile(`/proc/${pid}/net/${name}`, "latin1").catch(() => ""),
  );
  return parseListeners((await Promise.all(tables)).join("\n"));
}

/** Reads the kernel's tables of sockets, whose addresses are words in little-endian order. */
export function parseListeners(tables: string): Listener[] {
  return tables.split("\n").flatMap((line) => {
    const [, local = "", , state] = line.trim().split(/\s+/, 4);
    if (state !== LISTEN) return [];
    const [hex = "", port = ""] = local.split(":");
    const bytes = Buffer.from(hex, "hex").swap32();
    const address = bytes.some(Boolean) ? addressOf(bytes) : "";
    return address === RESOLVER ? [] : [{ address, port: Number.parseInt(port, 16) }];
  });
}

function addressOf(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join(".");
  const address = bytes.toString("hex").replace(/.{4}(?!$)/g, "$&:");
  return new SocketAddress({ address, family: "ipv6" }).address;
}

export function listenerText({ address, port }: Listener): string {
  if (address === "") return `port ${port}`;
  return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}
