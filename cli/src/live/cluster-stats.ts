import type { ClusterStats } from "@creel/shared/api/usage";
import { printable } from "@creel/shared/client/printable";
import { missingTexts } from "@creel/shared/overview";
import type { Context } from "../context.ts";
import { printRepeatedly } from "./repeat.ts";

const INTERVAL_MS = 2_000;

/** Prints the usage of all nodes' containers, or of some services' tasks, and names the nodes that are missing. */
export function printClusterStats(
  { client, warn }: Context,
  services: string[],
  stream: boolean,
  format: (stats: ClusterStats) => Promise<string[]>,
): Promise<void> {
  const read = async () => {
    const stats = await client.call("GET /creel/stats", { query: { services: services.join(",") } });
    const notes = missingTexts(stats.Missing).map(printable);
    const lines = await format(stats);
    if (stream && process.stdout.isTTY) return [...lines, ...notes];
    for (const note of notes) warn(note);
    return lines;
  };
  return printRepeatedly(read, stream, INTERVAL_MS);
}
