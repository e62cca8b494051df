// Plans a migration back to Docker.

import { isWithin } from "@creel/shared/data-files";
import { MigratedContainer, type MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { digestOf } from "@creel/shared/image-reference";
import { DOCKER_ORIGINS, uploadedFiles } from "@creel/shared/kinds/docker";
import { isNodeData, recordOf } from "@creel/shared/kinds/stack-record";
import { policyOf } from "@creel/shared/policy";
import { hostPathOf } from "@creel/shared/volume-mounts";
import { Locations, replacementOf, stateOf } from "../../../../state/locations/mod.ts";
import { type StoreView, stackOf } from "../../../../state/store/mod.ts";
import { checkOtherUsers, matchData, slotOf, volumeNames } from "./data.ts";
import { originOf } from "./discovery.ts";
import type { MigrationDraft } from "./draft.ts";
import { checkSource, planOrder } from "./forward.ts";
import { WEB_PORTS } from "./traffic.ts";

/** The stacks that were migrated from Docker together with this one, and are still on Creel. */
export function stacksMigratedWith(view: StoreView, stack: string): string[] {
  return Object.keys(originOf(view, stack)?.source.together ?? {})
    .filter((other) => originOf(view, other))
    .sort();
}

function staysOnCreel({ stack, plan }: MigrationDraft, service: Service): boolean {
  return ![stack, ...Object.keys(plan.source.together)].includes(stackOf(service) ?? "");
}

/** Completes a draft whose content is the currently deployed stack. */
export function planReturn(draft: MigrationDraft): MigrationDraft {
  const { view, plan, stack, blockers, risks, lines } = draft;
  const origin = view.of(DOCKER_ORIGINS).get(stack)?.plan;
  // a stopped Swarm service has no container that shows its volumes
  if (draft.swarm && origin) {
    plan.volumes = structuredClone(origin.volumes).filter(({ nodeId, path }) =>
      draft.surveys.byNode.get(nodeId)?.volumes.some((each) => each.path === path),
    );
    plan.folders = structuredClone(origin.folders);
  }
  matchData(draft);
  if (draft.replicas.length === 0 && !draft.swarm && draft.surveys.byNode.size > 0)
    blockers.add(
      `Docker has no containers of ${plan.source.project}: run docker compose create on the node with the data`,
    );
  else checkSource(draft);
  for (const { name } of draft.replicas.filter(({ running }) => running))
    blockers.add(`Docker's container ${name} is running, and may have newer data: stop it first`);
  if (blockers.size > 0) return draft;

  for (const other of stacksMigratedWith(view, stack))
    if (!Object.hasOwn(plan.source.together, other))
      risks.add(
        `stack ${other} was migrated with ${stack}, and stays on Creel: add --with-connected to take it along`,
      );
  if (draft.specs.length === 0 && origin?.volumes.length)
    risks.add(
      `stack ${stack} is no longer deployed, so Docker starts it with its volumes from before the migration`,
    );
  checkDataLocations(draft);
  planOrder(draft);
  planStart(draft, origin);
  for (const { name, task } of draft.specs) {
    const key = plan.source.services[name];
    const imported = origin?.images.find(({ services }) => services.includes(name));
    if (![...plan.containers, ...plan.services].some(({ service }) => service === key))
      risks.add(`Docker has no service for ${name}`);
    else if (imported?.digest !== digestOf(task.container.image))
      risks.add(
        `Docker may have another image for ${name} than Creel runs: make sure that it can read the data`,
      );
  }
  const routed = view
    .services()
    .find((each) => staysOnCreel(draft, each) && policyOf(each.spec).routes.length > 0);
  if (routed && origin?.ports.some((port) => WEB_PORTS.includes(port)))
    risks.add(
      `Creel keeps ports 80 and 443 for the routes of ${routed.spec.name}, so Docker's containers with these ports will not start`,
    );
  lines.add(`remove stack ${stack} from Creel, and keep its volumes`);
  const started = [...plan.containers.filter(({ running }) => running), ...plan.services].map(
    ({ service }) => service,
  );
  lines.add(`start ${[...new Set(started)].sort().join(", ")} in Docker`);
  return draft;
}

/**
 * Chooses the containers to start: the replicas that Creel runs now, or else those that ran before the migration. If none ran
 * then, a proxy that routes replaced is started too.
 */
function planStart(draft: MigrationDraft, origin: MigrationPlan | undefined): void {
  const { plan } = draft;
  const wasStopped = !origin?.containers.some(({ running }) => running);
  const wanted = (key: string): number => {
    const mode = draft.specOf(key)?.mode;
    if (!mode) return Number(wasStopped && draft.routes.length > 0);
    return mode.$case === "replicated" ? mode.value.replicas : Number(mode.$case === "global");
  };
  const fixedSize = draft.specs.filter(
    (spec) => spec.mode?.$case === "replicated" && !policyOf(spec).scaling,
  );
  const isReplicated = (key: string): boolean =>
    fixedSize.some(({ name }) => plan.source.services[name] === key);
  plan.containers = draft.replicas
    .filter(({ isTask }) => !isTask)
    .map((each) => {
      const before = origin?.containers.find(({ id }) => id === each.id);
      const slot = slotOf(draft, each);
      return MigratedContainer.fromPartial({
        ...(before ?? each),
        slot,
        running: isReplicated(each.service)
          ? slot <= wanted(each.service) && !hasCompleted(draft, each.service, slot)
          : (before?.running ?? true) || wanted(each.service) > 0,
      });
    });
  plan.services = (draft.swarm?.services ?? []).map((each) => {
    const before = origin?.services.find(({ id }) => id === each.id) ?? each;
    return before.replicas === 0 ? { ...before, replicas: wanted(each.service) } : before;
  });
}

/** Whether the replica has exited with 0 and is not restarted, as a seed script does. */
function hasCompleted(draft: MigrationDraft, key: string, slot: number): boolean {
  const { view } = draft;
  const name = draft.specOf(key)?.name ?? "";
  const tasks = view
    .recordsOfService(view.serviceByName(name)?.id ?? "")
    .filter((task) => task.slot === slot);
  return tasks.sort((a, b) => b.createdAt - a.createdAt)[0]?.state === TaskState.TASK_STATE_COMPLETE;
}

const uploadsOf = (draft: MigrationDraft, nodeId: string): string[] =>
  draft.specs
    .flatMap((spec) =>
      draft
        .replicasOf(spec)
        .filter((each) => each.nodeId === nodeId && !each.isTask)
        .flatMap((each) => uploadedFiles(spec, each)),
    )
    .map(({ volume }) => volume);

/** Checks that each volume is on the node where Docker expects its data. */
function checkDataLocations(draft: MigrationDraft): void {
  const { view, plan, blockers } = draft;
  const names = volumeNames(draft.specs);
  const copiesOf = (name: string) => Locations.of(view).copiesOf(name);
  for (const name of names)
    for (const copy of copiesOf(name)) {
      const targets = plan.volumes.filter((each) => each.name === name).map(({ nodeId }) => nodeId);
      // single files return with their containers' layers
      if (uploadsOf(draft, copy.nodeId).includes(name)) continue;
      if (!targets[0]) draft.risks.add(`Docker has no mount for the data of volume ${name}`);
      else if (stateOf(view, name, copy) !== "present" || replacementOf(view, name))
        blockers.add(`volume ${name} is missing, or is being moved or restored`);
      else if (!targets.includes(copy.nodeId))
        blockers.add(
          `volume ${name} is on ${copy.hostname}: first run creel volume move ${name} ${draft.hostname(targets[0])}`,
        );
    }
  plan.volumes = plan.volumes
    .filter(
      ({ name, nodeId }) => names.includes(name) && copiesOf(name).some((copy) => copy.nodeId === nodeId),
    )
    .map((volume) => ({ ...volume, copiedAt: 0 }));
  for (const volume of plan.volumes) {
    const other = Locations.of(view)
      .servicesOf(volume.name)
      .find((each) => staysOnCreel(draft, each));
    if (other) blockers.add(`service ${other.spec.name} uses volume ${volume.name} too`);
    checkOtherUsers(draft, volume);
    draft.lines.add(
      `copy volume ${volume.name} to ${volume.path} on ${draft.hostname(volume.nodeId)}, and keep the old files beside it`,
    );
  }
  const bound = draft.specs.flatMap(({ task }) =>
    task.container.mounts.flatMap((mount) => hostPathOf(mount) ?? []),
  );
  for (const { nodePath, users } of recordOf(view, draft.stack)?.paths.filter(isNodeData) ?? [])
    for (const id of bound.some((path) => isWithin(nodePath, path)) ? Object.values(users) : [])
      if (!plan.folders.some(({ nodeId, path }) => nodeId === id && isWithin(nodePath, path)))
        draft.risks.add(
          `no container of Docker mounts ${nodePath} on ${draft.hostname(id)}, which has data of the stack`,
        );
}
