// Nodes for the dashboard's bench, in one process: real agents on simulated engines, which report a made-up usage.
import { joinCluster } from "@creel/manager";
import { createLogger, systemClock, systemRandom } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  ContainerSample,
  type NodeUsageServer,
  NodeUsageService,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { ClusterServer, LiveIdentity } from "@creel/shared/tls";
import { PLOTTED } from "@creel/shared/usage-series";
import { dispatcherConnector, type Engine, startWorker } from "@creel/worker";
import { simulatedEngine } from "./engine.ts";

const [count, token, manager, ownAddress] = process.argv.slice(2) as [string, string, string, string];

/** All figures change each time, which is the most work for manager and page. */
function usageOf(tasks: Map<string, string>): NodeUsageServer {
  const sample = (taskId: string) =>
    ContainerSample.fromPartial({
      taskId,
      cpu: Math.random() / 4,
      memory: Math.round(2 ** 26 * (1 + Math.random())),
      rate: { networkIn: 1e4 * Math.random(), networkOut: 1e5 * Math.random() },
    });
  const scale = (name: string) =>
    name === "CPU" ? 12 : name === "Memory" ? 2 ** 33 : /Network|Disk/.test(name) ? 1e6 : 0;
  return {
    current: (_, done) => {
      const machine = { cpu: 8 + 8 * Math.random(), memory: 2 ** 35, diskUsed: 2 ** 38, diskSize: 2 ** 40 };
      done(null, { ...machine, containers: [...tasks.values()].map(sample) });
    },
    history: ({ request }, done) => {
      const values = (name: string) =>
        Array.from({ length: request.count }, () => scale(name) * (0.5 + Math.random()));
      done(null, { columns: Object.fromEntries(PLOTTED.map((name) => [name, { values: values(name) }])) });
    },
  };
}

async function startNode(number: number): Promise<void> {
  const joined = await joinCluster({ remoteAddrs: [manager], token, availability: 0 });
  const identity = new LiveIdentity(joined.identity);
  const server = new ClusterServer({ identity, clock: systemClock });
  const port = await server.listen(`${ownAddress}:0`);
  /** By container. */
  const tasks = new Map<string, string>();
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodeUsageService, usageOf(tasks), { current: managers, history: managers });
  const simulated = simulatedEngine(number);
  const engine: Engine = {
    ...simulated,
    async describe() {
      const node = await simulated.describe();
      return { ...node, description: { ...node.description, port } };
    },
    async createContainer(name, spec) {
      const { id } = await simulated.createContainer(name, spec);
      tasks.set(id, spec.labels[TASK_LABEL]!);
      return { id };
    },
    async removeContainer(id) {
      tasks.delete(id);
      await simulated.removeContainer(id);
    },
  };
  startWorker({
    nodeId: joined.identity.nodeId,
    managers: [manager],
    connect: dispatcherConnector(identity),
    engine,
    dataPathAddr: ownAddress,
    clock: systemClock,
    random: systemRandom,
    logger: createLogger("silent"),
  });
}

process.on("disconnect", () => process.exit(0));
for (let number = 1; number <= Number(count); number++) await startNode(number);
