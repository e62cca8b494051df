// Adds to a migration's plan whatever would differ from Docker, or fail.
//
//   in Docker                     in Creel
//   running                       a replica, with the container's files and host name
//   unhealthy or restarting       nothing: the deployment would fail, so the migration is refused
//   stopped                       no replica, unless the whole project is stopped
//   a job that has ended          a job that has run
//   paused, or without container  a replica, which is a risk

import type { MigrationDraft } from "@creel/manager";
import { messageOf } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { isWithin } from "@creel/shared/data-files";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasSchedule } from "@creel/shared/schedule";
import { hostPathOf } from "@creel/shared/volume-mounts";
import { type ContainerInspect, differingKeys } from "./differences.ts";
import { planLayers } from "./layers.ts";

type Container = MigrationDraft["replicas"][number];

const DOCKER_DIRECTORIES = /^(\/var)?\/(lib|run)\/(docker|containerd)(\/|$)/;

const stateOf = ({ inspect }: Container): ContainerInspect["State"] =>
  (JSON.parse(inspect) as ContainerInspect).State;

/** Completes the draft of a migration from Docker. */
export function reviewMigration(draft: MigrationDraft): void {
  if (draft.plan.containers.length === 0) return;
  for (const service of draft.content.services) {
    const { spec } = service;
    if (!draft.plan.source.services[spec.name]) continue;
    const containers = draft.replicasOf(spec).filter(({ inspect }) => inspect);
    const running = containers.filter((each) => each.running);
    keepState(draft, service, containers);
    for (const container of running.length > 0 ? running : containers) {
      const differs = compareSettings(draft, spec, container);
      if (container.running) checkHealth(draft, spec, container, differs);
      checkAccess(draft, spec, container);
    }
    planLayers(draft, spec);
  }
}

/** The client has set the number of replicas. */
function keepState(
  { replicas, lines, risks }: MigrationDraft,
  service: StackService,
  containers: Container[],
): void {
  const { name, mode } = service.spec;
  const isProjectUp = replicas.some(({ running }) => running);
  const running = containers.filter((each) => each.running).length;
  const count = mode?.$case === "replicated" ? mode.value.replicas : undefined;
  if (hasSchedule(service.spec)) return;
  if (mode?.$case.endsWith("Job") && containers.length > 0) {
    const hasSucceeded = containers
      .map(stateOf)
      .every(({ Status, ExitCode }) => Status === "exited" && ExitCode === 0);
    service.hasRun = (running === 0 && (isProjectUp || hasSucceeded)) || undefined;
    if (service.hasRun) lines.add(`do not run job ${name} again`);
    else if (running > 0 && !service.mayKeepRunning)
      risks.add(`job ${name} is still running, and would start over`);
  } else if (count === 0) lines.add(`leave ${name} stopped until the next creel up`);
  else if (!isProjectUp) lines.add(`start ${name}, since the whole project is stopped`);
  else if (running === 0) risks.add(`${name} is not running in Docker, and would be started`);
  else if (count !== undefined && (count > 1 || running > 1))
    lines.add(`run ${plural(count, "replica")} of ${name}; Docker runs ${running}`);
}

/** Returns whether the service differs from the container. */
function compareSettings(
  { view, stack, plan: { source }, risks }: MigrationDraft,
  spec: ServiceSpec,
  container: Container,
): boolean {
  const networkName = (name: string): string =>
    name.startsWith(`${source.project}_`)
      ? stack + name.slice(source.project.length)
      : (view.networkByName(name)?.id ?? name);
  try {
    const keys = differingKeys(spec, container, networkName);
    if (keys.length > 0) risks.add(`${spec.name} differs from what Docker runs: ${keys.join(", ")}`);
    return keys.length > 0 || !source.imported.includes(spec.name);
  } catch (error) {
    risks.add(`${spec.name} cannot be compared with Docker's ${container.name}: ${messageOf(error)}`);
    return true;
  }
}

/**
 * If the service differs from the container, the change may fix it, so a failing container is only a risk.
 */
function checkHealth(
  { risks, blockers }: MigrationDraft,
  { mode }: ServiceSpec,
  container: Container,
  differs: boolean,
): void {
  if (mode?.$case === "replicated" && mode.value.replicas === 0) return;
  const { Status, Health } = stateOf(container);
  const report = (state: string, advice: string): void => {
    const text = `${container.name} ${state} in Docker`;
    if (differs) risks.add(`${text}: the migration fails unless your changes fix that`);
    else blockers.add(`${text}, so its deployment would fail: ${advice}`);
  };
  if (Status === "paused") risks.add(`${container.name} is paused in Docker, and would be started`);
  else if (Status === "restarting") report("keeps restarting", "fix it, or stop that container in Docker");
  else if (Health?.Status === "unhealthy")
    report("is unhealthy", "fix its health check, or set healthcheck.disable: true");
  else if (Health?.Status === "starting") risks.add(`${container.name} has not passed its health check yet`);
}

/** Checks for resources that the container can only access under Docker. */
function checkAccess(draft: MigrationDraft, spec: ServiceSpec, { nodeId }: Container): void {
  const { view, stack, risks, lines } = draft;
  const { rootDir = "", hostGateway = "" } = draft.surveys.byNode.get(nodeId) ?? {};
  const { mounts, hosts, env, command, args } = spec.task.container;
  for (const path of mounts.flatMap((mount) => hostPathOf(mount) ?? []))
    if (DOCKER_DIRECTORIES.test(path) || (rootDir && isWithin(rootDir, path)))
      risks.add(
        `${spec.name} mounts ${path}, which belongs to Docker and will have nothing of Creel's containers, logs or volumes`,
      );

  if (hosts.some((line) => line.startsWith("host-gateway "))) {
    const listeners = view.node(nodeId)?.description?.listeners ?? [];
    const ports = listeners.flatMap(({ address, port }) => (address && address === hostGateway ? port : []));
    if (ports.length > 0)
      risks.add(
        `${spec.name} would no longer reach port ${ports.join(", ")} of the host, which listens only on Docker's bridge: in extra_hosts, replace host-gateway with ${hostGateway}`,
      );
    else
      lines.add(`connect ${spec.name} to the host from a new subnet, which the host's firewall must allow`);
  }

  const words = new Set([...env, ...command, ...args].flatMap((text) => text.split(/[^\w.-]+/)));
  const aliases = draft.specs.flatMap(({ task }) => task.networks.flatMap((each) => each.aliases));
  for (const { name, service, slot } of draft.replicas)
    if (words.has(name) && name !== `${stack}-${service}-${slot}` && !aliases.includes(name))
      risks.add(`${spec.name} uses the name ${name}, which will no longer resolve: use ${service}`);
}
