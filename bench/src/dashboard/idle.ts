import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { ClusterStatus } from "@creel/shared/api/status";
import { whoamiImage } from "../../../tools/src/image.ts";
import type { Run } from "../bench.ts";
import { poll } from "../cluster.ts";
import { folder, startCreel } from "../creel.ts";
import { type Measure, measure } from "../measure.ts";
import { CREELD, cpuOf, memoryOf, processesOf } from "../processes.ts";

const TASKS = 20;
const SETTLE_MS = 15_000;
/** Has one measurement of the tasks, and one heartbeat. */
const WATCH_MS = 60_000;

/** An idle node that keeps the history of its tasks, and has receivers for alerts and for heartbeats. */
export async function idleWithAlerts({ cleanup, log }: Run): Promise<Measure[]> {
  log(`an idle node with ${TASKS} tasks and alerts`);
  const lab = await startCreel(join(folder(cleanup), "c"), 1, 1, cleanup);
  const [rest, node] = [lab.rest("node1"), lab.node("node1")];
  const webhook = createServer((_, response) => response.end());
  await once(webhook.listen(0, node.address.replace(/\d+$/, "1")), "listening");
  cleanup.add("the webhook", () => void webhook.close());
  const { address, port } = webhook.address() as AddressInfo;
  for (const Format of ["json", "heartbeat"])
    await rest.post("/creel/alerts/receivers", { URL: `http://${address}:${port}/${Format}`, Format });
  await rest.post("/images/load", await whoamiImage());
  await rest.post("/services/create?resolveImage=never", {
    Name: "idle",
    TaskTemplate: { ContainerSpec: { Image: "whoami:latest" } },
    Mode: { Replicated: { Replicas: TASKS } },
  });
  await poll(
    "the tasks",
    async () => (await rest.get<ClusterStatus>("/creel/status")).Tasks.Well === TASKS || undefined,
  );
  await delay(SETTLE_MS);
  const daemons = processesOf(node.pid).filter(
    ({ command }) => CREELD.test(command) || /creel-(engine|shim)/.test(command),
  );
  const used = () => daemons.reduce((sum, { pid }) => sum + cpuOf(pid), 0);
  const before = used();
  await delay(WATCH_MS);
  const percent = ((used() - before) / WATCH_MS) * 1e5;
  const { rss } = memoryOf(daemons.find(({ command }) => CREELD.test(command))!.pid);
  const name = `idle with ${TASKS} tasks and alerts`;
  return [
    measure({ name: `${name}: all daemons`, unit: "% of a core", better: "less" }, [percent]),
    measure({ name: `${name}: creeld, resident`, unit: "MB", better: "less" }, [rss]),
  ];
}
