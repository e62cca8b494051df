// Stops and starts Docker's containers.

import { messageOf } from "@creel/shared";
import type { DockerStep, MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import type { StepIo } from "../../../base/procedures/procedure.ts";
import { surveyNodes } from "../nodes.ts";
import { replicasIn } from "../plan/draft.ts";
import { type MigrationProgress, type MigrationRound, runInDocker, settleAllOrThrow } from "./work.ts";

type Stage = Pick<MigrationPlan, "containers" | "services">;

/** Groups the containers and services by start order. Services that are not in the stack, such as a reverse proxy, come last. */
function stagesOf({ containers, services, order }: MigrationPlan): Stage[] {
  const rankOf = ({ service }: { service: string }): number =>
    Object.hasOwn(order, service) ? (order[service] ?? 0) : Number.MAX_SAFE_INTEGER;
  const ranks = [...new Set([...containers, ...services].map(rankOf))].sort((a, b) => a - b);
  return ranks.map((rank) => ({
    containers: containers.filter((each) => rankOf(each) === rank),
    services: services.filter((each) => rankOf(each) === rank),
  }));
}

/** The plan names containers and their volumes, so it is void if Docker has started others during the copy. */
export async function prepareStop(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { view, procedure } = round;
  const { plan } = round.data;
  const nodes = view
    .nodes()
    .filter(({ id }) => plan.services.length > 0 || plan.containers.some(({ nodeId }) => nodeId === id));
  const surveys = await surveyNodes(io.peers, nodes, { project: plan.source.project }, io.signal);
  const added = replicasIn(surveys).find(
    ({ id, running }) => running && !plan.containers.some((each) => each.id === id),
  );
  if (added)
    return { failure: `Docker has started the new container ${added.name} meanwhile: run the command again` };
  await settleAllOrThrow(
    plan.containers
      .filter(({ isTask }) => isTask)
      .map((value) => runInDocker(round, io, value.nodeId, { $case: "hold", value })),
  );
  return {
    data: { dockerStopped: true },
    writes: [DOCKER_ORIGINS.put({ id: procedure.subject, meta: undefined, plan, returned: false })],
    notes: ["Stopping Docker's containers"],
  };
}

/** Services stop before those that they depend on. */
export async function stopDocker(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { plan } = round.data;
  for (const { containers, services } of stagesOf(plan).reverse()) {
    await settleAllOrThrow(
      services.map((value) => runInDocker(round, io, plan.swarmManagerId, { $case: "stopService", value })),
    );
    await settleAllOrThrow(
      containers.map((value) => runInDocker(round, io, value.nodeId, { $case: "stop", value })),
    );
  }
  return {};
}

/** Starts Docker's containers in dependency order. A container that fails to start does not block the others. */
export async function startDocker(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { plan } = round.data;
  const errors: string[] = [];
  const start = (name: string, nodeId: string, kind: DockerStep["kind"]): Promise<unknown> =>
    runInDocker(round, io, nodeId, kind).catch((error: unknown) =>
      errors.push(`${name}: ${messageOf(error)}`),
    );
  for (const { containers, services } of stagesOf(plan)) {
    await Promise.all([
      ...services.map((value) => start(value.service, plan.swarmManagerId, { $case: "startService", value })),
      ...containers
        .filter((each) => !each.isTask)
        .map((value) => start(value.name, value.nodeId, { $case: "start", value })),
    ]);
  }
  const started = plan.containers.filter(({ running, isTask }) => running && !isTask && errors.length === 0);
  await Promise.all(started.map((value) => start(value.name, value.nodeId, { $case: "confirm", value })));
  for (const value of plan.services)
    await start(value.service, plan.swarmManagerId, { $case: "awaitService", value });
  const writes = [DOCKER_ORIGINS.put({ id: round.procedure.subject, meta: undefined, plan, returned: true })];
  const runs = started.length > 0 || plan.services.some(({ replicas }) => replicas !== 0);
  if (errors.length === 0)
    return { writes, notes: [`Docker's containers are ${runs ? "running again" : "stopped, as before"}`] };
  const command = plan.services.length > 0 ? "docker stack deploy" : "docker compose up -d --force-recreate";
  return {
    writes,
    failure: `Docker has the current data, but not all of its containers have started (${errors.join("; ")}). Fix that, and run ${command} on the server`,
  };
}
