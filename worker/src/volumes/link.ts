// The transport between the rsyncs of two nodes: `creel-engine relay` on each.
import type { ChildProcessWithoutNullStreams } from "node:child_process";
import { createInterface } from "node:readline";
import type { Duplex } from "node:stream";
import type { Copy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { connectForHandOver, type HandedOver } from "@creel/shared/tls";
import type { VolumeEnvironment } from "./environment.ts";
import { type ProgramOptions, startProgram } from "./programs.ts";

/** How the receiving rsync connects to the sending one. */
export interface RsyncConnection {
  /** rsync's "remote shell". */
  shell: string;
  options: ProgramOptions;
  close(): void;
}

/** Connects to the node that has offered a volume. `onReceived` gets the bytes that have arrived so far. */
export async function openLink(
  { identity, engineBinary }: Pick<VolumeEnvironment, "identity" | "engineBinary">,
  { fromAddr, fromNodeId, offered }: Pick<Copy, "fromAddr" | "fromNodeId" | "offered">,
  onReceived: (bytes: number) => void,
): Promise<RsyncConnection> {
  const connection = await connectForHandOver(fromAddr, identity, fromNodeId, offered.relayTicket ?? "");
  return {
    shell: `sh -c 'exec "$ENGINE" relay server' sh`,
    options: {
      env: { ENGINE: engineBinary },
      descriptor: connection.descriptor,
      onStart(rsync) {
        const lines = createInterface({ input: handOverTo(rsync, connection) });
        // rsync reports a relay that has exited
        lines.on("line", (line) => onReceived(Number(line))).on("error", () => {});
      },
    },
    close: connection.release,
  };
}

/** Relays a program or socket to the other node. Closing the returned stream stops the relay, and vice versa. */
export function startRelay(
  engineBinary: string,
  local: NonNullable<ProgramOptions["joinedTo"]>,
  connection: HandedOver,
  args: string[] = ["client"],
): Duplex {
  const relay = startProgram([engineBinary, "relay", ...args], {
    descriptor: connection.descriptor,
    joinedTo: local,
  });
  const stream = handOverTo(relay, connection);
  relay.on("error", () => stream.destroy());
  relay.stderr.resume();
  return stream.resume();
}

/** Hands the connection over to the child that inherited it, sends it the secret, and returns its control stream. */
function handOverTo(child: ChildProcessWithoutNullStreams, connection: HandedOver): Duplex {
  connection.release();
  const stream = child.stdio[3] as Duplex;
  stream.on("error", () => {}).write(connection.secret);
  return stream;
}
