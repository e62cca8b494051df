// What the parts of rules.test.ts share.
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Lab } from "../../../tools/src/lab/lab.ts";

/** A lab in which the service `site` runs odd-app.ts on node2, and `side` the same on node1. */
export interface Edge {
  readonly lab: Lab;
  /** The root of the sites' certificates. */
  readonly ca: string;
  /** Of node1 and node2. */
  readonly addresses: [string, string];
}

/** Requests URLs from the node at `address` with curl, and returns its output, including headers. */
export async function curl(address: string, ...args: string[]): Promise<string> {
  const options = ["-gksSi", "--noproxy", "*", "--max-time", "100", "--connect-to", `::${address}:`];
  return (await promisify(execFile)("curl", [...options, ...args], { maxBuffer: 1 << 24 })).stdout;
}
