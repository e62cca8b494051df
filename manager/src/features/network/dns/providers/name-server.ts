// Exchanges DNS messages over TCP with the name server that is configured by lego's RFC 2136 variables.
import { randomInt } from "node:crypto";
import { readFileSync } from "node:fs";
import { connect, isIPv6, type Socket } from "node:net";
import { withTimeout } from "@creel/shared";
import { decodeText } from "@creel/shared/text";
import packet, { type DecodedPacket, type Packet } from "dns-packet";
import { missing, type ProviderContext, TIMEOUT_MS, variable } from "./provider.ts";
import { sign, type TsigKey, withLength } from "./tsig.ts";

/** A decoded response. */
export type DnsResponse = DecodedPacket & { rcode: string };

const setting = (context: ProviderContext, name: string): string | undefined =>
  variable(context, `RFC2136_${name}`, `DNSUPDATE_${name}`);

/** Reads the TSIG key from a file in `tsig-keygen` format, or else from the variables. */
function keyOf(context: ProviderContext): TsigKey | undefined {
  const file = setting(context, "TSIG_FILE");
  const text = file ? decodeText(readFileSync(file)) : "";
  const [name, secret, algorithm = "hmac-sha1"] = ["key", "secret", "algorithm"].map(
    (word) =>
      new RegExp(`^[ \\t]*${word}\\s+"?([^\\s";]+)`, "m").exec(text)?.[1] ??
      setting(context, `TSIG_${word.toUpperCase()}`),
  );
  return name && secret ? { name, algorithm, secret: Buffer.from(secret, "base64") } : undefined;
}

/** Returns a function that sends one message, signed if there is a key. */
export function nameServer(context: ProviderContext): (message: Packet) => Promise<DnsResponse> {
  const { clock, signal } = context;
  const address = setting(context, "NAMESERVER") ?? missing("RFC2136_NAMESERVER");
  const url = URL.parse(`dns://${isIPv6(address) ? `[${address}]` : address}`);
  if (!url?.hostname) throw new Error("RFC2136_NAMESERVER must be HOST or HOST:PORT");
  const key = keyOf(context);
  return async (message) => {
    signal.throwIfAborted();
    const plain = packet.encode({ ...message, id: randomInt(1 << 16) });
    const signed = key && sign(plain, key, clock.now());
    const socket = connect({ host: url.hostname.replace(/^\[|\]$/g, ""), port: Number(url.port || 53) });
    // the kernel must not deliver an update long after this manager has given up on it
    const abort = (): void =>
      void (socket.connecting || socket.destroyed ? socket.destroy() : socket.resetAndDestroy());
    signal.addEventListener("abort", abort);
    try {
      socket.write(withLength(signed?.request ?? plain));
      const response = await withTimeout(
        clock,
        TIMEOUT_MS,
        `the name server ${address}`,
        readMessage(socket),
      );
      signed?.verify(response);
      return packet.decode(response) as DnsResponse;
    } finally {
      signal.removeEventListener("abort", abort);
      abort();
    }
  };
}

async function readMessage(socket: Socket): Promise<Buffer> {
  let received = Buffer.alloc(0);
  for await (const chunk of socket) {
    received = Buffer.concat([received, chunk]);
    const end = 2 + (received.length >= 2 ? received.readUInt16BE(0) : 0);
    if (received.length >= end) return received.subarray(2, end);
  }
  throw new Error("the name server has closed the connection without a response");
}
