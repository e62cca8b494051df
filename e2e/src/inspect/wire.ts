import { spawn } from "node:child_process";
import { closeSync, openSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";

/** A packet sniffer: prints a ready line, then each frame on the host's interfaces. */
const SNIFFER = `
  socket(my $s, 17, 3, 0x0300) or die "socket: $!";
  setsockopt($s, 1, 33, pack("i", 64 << 20));
  $| = 1;
  print "listening\\n";
  while (defined recv($s, my $frame, 65536, 0)) { print $frame }
`;

/** Captures the traffic on a host's interfaces while `work` runs, excluding frames inside its overlay networks. */
export function recordWire(lab: Lab, node: string, work: () => Promise<unknown>): Promise<Buffer> {
  return recordNamespace(String(lab.node(node).pid), join(lab.dir, `wire-${node}`), work);
}

/** Like {@link recordWire}, for the network namespace of the process `host`. `path` is a temporary file. */
export async function recordNamespace(
  host: string,
  path: string,
  work: () => Promise<unknown>,
): Promise<Buffer> {
  const file = openSync(path, "w");
  const sniffer = spawn("nsenter", ["-t", host, "-n", "perl", "-e", SNIFFER], {
    stdio: ["ignore", file, "inherit"],
  });
  const ended = new Promise((resolve) => sniffer.once("exit", resolve));
  closeSync(file);
  try {
    await until("the recording has begun", async () => readFileSync(path).includes("listening"));
    await work();
  } finally {
    sniffer.kill("SIGKILL");
    await ended;
  }
  const recorded = readFileSync(path);
  rmSync(path);
  return recorded;
}
