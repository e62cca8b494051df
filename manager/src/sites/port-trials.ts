import { isCreelError, messageOf } from "@creel/shared";
import type { Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Check,
  type NodeChecksServer,
  NodeChecksService,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import { checksOf, policyOf } from "@creel/shared/policy";
import type { NodeConnector } from "@creel/shared/tls";
import type { Controller, ControllerContext } from "../controllers/controller.ts";
import { nodeAddress } from "../grpc/addresses.ts";
import { tasksOnTrial } from "../loops/updater/port-trial.ts";
import { acceptsTraffic, type TaskRecord } from "../store/mod.ts";

/** The tasks run the same program, so a few tell enough. */
const MAX_ASKED = 3;
/** A request may time out by each of two protocols. */
const TIMEOUT_MS = 25_000;
const RETRY_MS = 1_000;

/** Asks running tasks on the ports to which an update has led their routes, and stores the result for the updater. */
export function portTrials(peers: NodeConnector): Controller {
  /** The ids of the services whose tasks are being asked. One that hangs must not delay the others. */
  const busy = new Set<string>();
  return {
    concerns: ({ services, tasks }) =>
      services.values().some(({ after }) => after?.updateStatus?.portTrial) ||
      // an update keeps these
      tasks.values().some(({ before, after }) => before && after && before.specVersion !== after.specVersion),
    async run(context) {
      const { clock, logger, signal } = context;
      const view = context.view();
      for (const service of view.services()) {
        const { id } = service;
        const tasks = busy.has(id) ? [] : tasksOnTrial(view, service).slice(0, MAX_ASKED);
        if (tasks.length === 0) continue;
        busy.add(id);
        const end = (pause: number) => {
          busy.delete(id);
          if (!signal.aborted) clock.after(pause, () => context.wake());
        };
        tryTasks(peers, context, service, tasks).then(
          () => end(0),
          (error: unknown) => {
            const hasChanged = isCreelError(error, "out_of_sequence");
            if (!hasChanged)
              logger.debug(
                { service: id, error: messageOf(error) },
                "could not try a route's port; retrying",
              );
            end(hasChanged ? 0 : RETRY_MS);
          },
        );
      }
      return undefined;
    },
  };
}

async function tryTasks(
  peers: NodeConnector,
  context: ControllerContext,
  service: Service,
  tasks: TaskRecord[],
): Promise<void> {
  const { spec, updateStatus: status, meta } = service;
  if (!spec || !status?.portTrial) return;
  const { portTrial: trial, ...passed } = status;
  const checks = checksOnPorts(spec, trial.ports);
  // the first node that can tell decides, so that one that is away delays nothing
  const found = await Promise.any(
    tasks.map(async (task) => ({ taskId: task.id, obstacle: await reach(peers, context, task, checks) })),
  );
  const task = context.view().record(found.taskId);
  // one that has been stopped meanwhile says nothing about the others
  if (!task || !acceptsTraffic(task)) return;
  const updateStatus = found.obstacle === "" ? passed : { ...status, portTrial: { ...trial, ...found } };
  await context.propose([
    { kind: { $case: "putService", value: { service, ifVersion: meta?.version ?? 0, updateStatus } } },
  ]);
}

const checksOnPorts = (spec: ServiceSpec, ports: number[]): Check[] =>
  checksOf(
    policyOf(spec),
    policyOf(spec).routes.filter(({ port }) => ports.includes(port)),
  );

async function reach(
  peers: NodeConnector,
  { view }: ControllerContext,
  { id: taskId, nodeId }: TaskRecord,
  checks: Check[],
): Promise<string> {
  const node = view().node(nodeId);
  using peer = peers.open<NodeChecksServer>(
    NodeChecksService,
    node ? nodeAddress(node) : "",
    { nodeId },
    TIMEOUT_MS,
  );
  return (await peer.calls.reach({ taskId, checks })).obstacle;
}
