// Plans a migration from Docker.

import { maxOf } from "@creel/shared";
import { MigratedContainer, type SwarmService } from "@creel/shared/gen/cluster/v1/docker.ts";
import { sortByDependencies } from "../../stacks/applied-content.ts";
import { writerTexts } from "../guard.ts";
import { checkData, matchData, slotOf } from "./data.ts";
import { originOf } from "./discovery.ts";
import type { MigrationDraft } from "./draft.ts";
import { planFiles, planImages, planNodes } from "./settings.ts";
import { planNetworks, planPorts } from "./traffic.ts";

/** Completes the draft. */
export function planMigration(draft: MigrationDraft): MigrationDraft {
  const { plan, surveys, blockers } = draft;
  if (draft.view.servicesOfStack(draft.stack).length > 0)
    blockers.add(
      `stack ${draft.stack} is already deployed: remove it with creel down, which keeps its volumes`,
    );
  matchData(draft);
  checkSource(draft);
  if (blockers.size > 0) return draft;
  for (const part of [planImages, checkData, planFiles, planNodes, planNetworks, planContainers, planPorts])
    part(draft);
  for (const [nodeId, { writers }] of surveys.byNode) {
    if (!plan.folders.some((each) => each.nodeId === nodeId)) continue;
    const foreign = writers.filter(({ container }) => !draft.replicas.some(({ name }) => name === container));
    for (const writer of foreign) blockers.add(writerTexts(writer, draft.hostname(nodeId)).join("; "));
  }
  return draft;
}

/** Blocks the migration unless the source containers are unambiguous and can all be stopped. */
export function checkSource(draft: MigrationDraft): void {
  const { surveys, replicas, swarm, blockers, plan } = draft;
  const { project } = plan.source;
  for (const [id, error] of surveys.errors)
    (replicas.length > 0 ? draft.risks : blockers).add(
      `cannot inspect Docker on ${draft.hostname(id)}: ${error}`,
    );
  if (surveys.byNode.size === 0)
    blockers.add(
      "dockerd is not running on any node. If its socket is not /run/docker.sock, start creeld with --docker-socket",
    );
  else if (replicas.length + plan.volumes.length === 0 && !swarm)
    blockers.add(
      `Docker has no Compose project or Swarm stack ${project}: see docker compose ls --all on the server, and name it with --docker-project`,
    );
  const composeNodes = new Set(
    replicas.filter(({ isTask }) => !isTask).map(({ nodeId }) => draft.hostname(nodeId)),
  );
  if (composeNodes.size > 1)
    blockers.add(
      `${[...composeNodes].join(" and ")} each have a Compose project ${project}: choose one with --docker-node`,
    );
  if (composeNodes.size > 0 && swarm)
    blockers.add(
      `Docker has both a Compose project and a Swarm stack ${project}: remove the one that is not in use`,
    );
  if (!swarm && replicas.some(({ isTask, running }) => isTask && running))
    blockers.add("no manager of the Swarm is a node of Creel: add one with creel node add");
  for (const { id, hostname } of swarm?.nodes ?? [])
    if (!draft.nodeOfSwarm(id) && swarm?.services.some(({ nodeIds }) => nodeIds.includes(id)))
      blockers.add(
        `Swarm runs tasks of ${project} on ${hostname}, which is not a reachable Creel node: add it with creel node add`,
      );
  for (const [id, { remapsUsers }] of surveys.byNode)
    if (remapsUsers && replicas.some(({ nodeId }) => nodeId === id))
      blockers.add(
        `Docker on ${draft.hostname(id)} is rootless or remaps users, so its files have other owners: copy them with docker cp and creel volume cp`,
      );
}

/** Numbers the services by the length of their chain of dependencies. */
export function planOrder({ content, plan }: MigrationDraft): void {
  const depths = new Map<string, number>();
  for (const { spec, dependsOn } of sortByDependencies(content.services)) {
    const depth = maxOf([0, ...dependsOn.map(({ service }) => (depths.get(service) ?? 0) + 1)]);
    depths.set(spec.name, depth);
    plan.order[plan.source.services[spec.name] ?? spec.name] = depth;
  }
}

function planContainers(draft: MigrationDraft): void {
  const { plan, replicas, swarm } = draft;
  planOrder(draft);
  // an earlier migration may have stopped them
  const origin = originOf(draft.view, draft.stack);
  plan.containers = replicas.map((each) => {
    const before = each.running ? undefined : origin?.containers.find(({ id }) => id === each.id);
    return MigratedContainer.fromPartial({
      ...(before ?? each),
      slot: slotOf(draft, each),
      layer: undefined,
    });
  });
  plan.services = (swarm?.services ?? []).map(
    (each) =>
      (each.nodeIds.length === 0 && origin?.services.find(({ id }) => id === each.id)) ||
      withDataLocations(draft, each),
  );
  const names = [...new Set(replicas.filter(({ running }) => running).map(({ service }) => service))].sort();
  if (names.length > 0) draft.lines.add(`stop ${names.join(", ")} in Docker, and keep them from restarting`);
}

/**
 * Records the node and anonymous volumes for a rollback. Otherwise Swarm would restart the service anywhere, with new volumes.
 */
function withDataLocations(draft: MigrationDraft, service: SwarmService): SwarmService {
  const tasks = draft.replicas.filter((each) => each.service === service.service);
  const places = [...draft.plan.volumes, ...draft.plan.folders];
  const mounts = tasks.flatMap(({ nodeId, mounts: all }) =>
    all
      .filter(({ path }) => places.some((each) => each.nodeId === nodeId && each.path === path))
      .map((mount) => ({ ...mount, isAnonymous: draft.volumeOn(nodeId, mount.volume)?.anonymous })),
  );
  const anonymous = mounts.filter(({ isAnonymous }) => isAnonymous);
  if (tasks.length > 1 && anonymous.some(({ hasContent }) => hasContent))
    draft.risks.add(
      `if ${service.service} is rolled back to Swarm, its replicas start with empty anonymous volumes; the old ones are kept`,
    );
  const used = places.filter(({ users }) =>
    users.some((user) => draft.plan.source.services[user.split(".")[0] ?? ""] === service.service),
  );
  const [nodeId = "", second] = new Set(used.map((each) => each.nodeId));
  const isPinned = second === undefined && service.replicas !== undefined;
  return {
    ...service,
    pinnedNodeId: (isPinned && draft.surveys.byNode.get(nodeId)?.swarmNodeId) || "",
    volumes:
      tasks.length === 1 ? Object.fromEntries(anonymous.map(({ target, volume }) => [target, volume])) : {},
  };
}
