import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { scaleService } from "../../../tools/src/demo/service.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { createService, poll, runningTask, type ServiceOptions, type Task, tasksOf } from "../cluster.ts";
import { type Measure, measure } from "../measure.ts";

const NAME = "changing";
const WATCHER_TIMEOUT_MS = 300_000;

/** How long after a task on node2 runs, or is scaled away, a container on node1 sees that. */
export async function propagationMeasures(
  lab: Lab,
  common: Pick<ServiceOptions, "image" | "args" | "network">,
  rounds: number,
): Promise<Measure[]> {
  const rest = lab.rest("node1");
  // It always has a task: a name without addresses would be forwarded to the host's DNS servers.
  const service = await createService(rest, { ...common, name: NAME, node: "node2" });
  await runningTask(rest, service);
  const running = (count: number): Promise<Task[]> =>
    poll(`${count} running tasks`, async () => {
      const tasks = (await tasksOf(rest, service)).filter(({ Status }) => Status.State === "running");
      return tasks.length === count ? tasks : undefined;
    });
  const client = await runningTask(
    rest,
    await createService(rest, { ...common, name: "watcher", node: "node1" }),
  );
  const container = client.Status.ContainerStatus!.ContainerID;
  const { State } = await rest.get<{ State: { Pid: number } }>(`/containers/${container}/json`);
  const inside = lab.command("node1", ["nsenter", "-t", String(State.Pid), "-n", process.execPath]);
  const script = join(import.meta.dirname, "name-watcher.ts");
  const watcher = spawn(inside[0]!, [...inside.slice(1), script, `tasks.${NAME}`, "8080"], {
    stdio: ["pipe", "pipe", "inherit"],
    timeout: WATCHER_TIMEOUT_MS,
  });
  const changes = createInterface(watcher.stdout)[Symbol.asyncIterator]();
  const nextChange = async (): Promise<number> => {
    const { done, value } = await changes.next();
    if (done) throw new Error(`the watcher of tasks.${NAME} has ended`);
    return Number(value);
  };
  const added: number[] = [];
  const removed: number[] = [];
  try {
    await nextChange();
    for (let round = 0; round < rounds; round++) {
      await scaleService(rest, service, 2);
      const reached = await nextChange();
      added.push(reached - Math.max(...(await running(2)).map(({ Status }) => Date.parse(Status.Timestamp))));
      const requested = Date.now();
      await scaleService(rest, service, 1);
      removed.push((await nextChange()) - requested);
      await running(1);
    }
  } finally {
    watcher.stdin.end();
  }
  const ms = { unit: "ms", better: "less" } as const;
  return [
    measure({ name: "a running task resolves and answers on another node", ...ms }, added),
    measure({ name: "a removed task leaves DNS on another node", ...ms }, removed),
  ];
}
