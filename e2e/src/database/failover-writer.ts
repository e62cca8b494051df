// A service with automatic failover that appends the time to a file on its volume every second.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel } from "../clients/cli.ts";
import { busyboxImage } from "../images/images.ts";
import { takeOffline } from "../lab/offline.ts";
import { until } from "../wait.ts";

const WAIT_MS = 400_000;
const WRITER = "while true; do busybox date +%s >> /data/log; sleep 1; done";

/** Creates the service `db` with the volume `data`, and waits until it is ready for a failover. */
export async function createWriter(lab: Lab): Promise<void> {
  takeOffline(lab);
  await lab.rest("node1").call("POST", "/images/load", await busyboxImage());
  const mount = "--mount=source=data,target=/data";
  await creel(lab).ok("service", "create", "--name=db", mount, "busybox", "sh", "-c", WRITER);
  // add the labels while the container is already running
  const labels = ["--label-add=creel.standby=10s", "--label-add=creel.failover=1h"];
  await creel(lab).ok("service", "update", "-d", ...labels, "db");
  await failoverReady(lab, "node1");
}

export async function failoverReady(lab: Lab, via: string): Promise<void> {
  const isReady = async (): Promise<boolean> =>
    (await lab.rest(via).get<{ State: string }[]>("/creel/failover"))[0]?.State === "ready";
  await until("it is ready for a failover", isReady, WAIT_MS, 1_000);
}

/** Waits for a standby copy that was made after this call. */
export async function standbyRefreshed(lab: Lab, via: string): Promise<void> {
  const now = Date.now();
  const isNewer = async (): Promise<boolean> => {
    const volumes = await lab.rest(via).get<{ Standby?: { At: string } }[]>("/creel/volumes");
    return volumes.some(({ Standby }) => Date.parse(Standby?.At ?? "") > now);
  };
  await until("a newer standby copy", isNewer, WAIT_MS, 500);
}

/** The timestamps, in seconds, in the file on this node. */
export function writesOn(lab: Lab, node: string): number[] {
  return readFileSync(join(lab.dir, node, "data/volumes/data/_data/log"), "utf8")
    .trim()
    .split("\n")
    .map(Number);
}
