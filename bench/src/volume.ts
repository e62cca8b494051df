// What the benches of moves and backups share: a service that writes to the volume `data`.
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { buildImage } from "../../tools/src/image.ts";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { poll, runningTask } from "./cluster.ts";
import { find } from "./peers.ts";

const MAX_OPERATION_MS = 3_600_000;

/** An operation, as the REST API shows it. */
export interface Operation {
  ID: string;
  State: string;
  Message: string;
  StoppedMs: number;
  PausedMs?: number;
  EndedAt?: string;
}

/** The volume's folder on a node. */
export const dataOn = (lab: Lab, node: string): string => join(lab.dir, node, "data/volumes/data/_data");

/** Creates the volume on node1, has `fill` write its files, and starts a service that runs the script. */
export async function startOnVolume(lab: Lab, script: string, fill: () => void): Promise<void> {
  const rest = lab.rest("node1");
  const busybox = { path: "bin/busybox", content: readFileSync(find("busybox")!), mode: 0o755 };
  const links = ["sh", "dd", "sleep", "true"].map((name) => ({ path: `bin/${name}`, link: "busybox" }));
  await rest.call("POST", "/images/load", await buildImage({ tag: "writer:1", files: [busybox, ...links] }));
  await rest.post("/volumes/create", { Name: "data" });
  fill();
  await poll("the volume", async () => (await rest.get<unknown[]>("/creel/volumes"))[0]);
  const ContainerSpec = {
    Image: "writer:1",
    Command: ["/bin/sh", "-c", script],
    Mounts: [{ Type: "volume", Source: "data", Target: "/data" }],
    Healthcheck: { Test: ["CMD", "/bin/true"], Interval: 1e8 },
  };
  await rest.post("/services/create?resolveImage=always", {
    Name: "writer",
    TaskTemplate: { ContainerSpec },
  });
  await runningTask(rest, "writer");
}

/** Starts an operation by a route, and waits until it has succeeded. */
export async function operationEnded(lab: Lab, route: string, body: object): Promise<Operation> {
  const rest = lab.rest("node1");
  const { Operations } = await rest.post<{ Operations: Operation[] }>(route, body);
  for (const end = Date.now() + MAX_OPERATION_MS; Date.now() < end; await delay(50)) {
    const operation = await rest.get<Operation>(`/creel/operations/${Operations[0]?.ID}`);
    if (operation.State === "succeeded") return operation;
    if (operation.EndedAt) throw new Error(operation.Message);
  }
  throw new Error(`${route} has timed out`);
}

/** How long the work takes, once earlier writes are on the disk. */
export async function seconds(work: () => Promise<unknown>): Promise<number> {
  execFileSync("sync");
  const started = performance.now();
  await work();
  return (performance.now() - started) / 1000;
}
