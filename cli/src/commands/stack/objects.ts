import type { Service } from "@creel/shared/api/services";
import { composeKey } from "@creel/shared/compose-names";
import { invalid } from "@creel/shared/errors";
import { factsIn } from "@creel/shared/service-facts";
import { STACK_LABEL } from "@creel/shared/stack";
import { clusterName } from "../../compose/convert/names.ts";
import type { StackObjects } from "../../compose/existing.ts";
import { didYouMean } from "../../compose/problems.ts";
import type { Client } from "../../rest/client.ts";
import { keepAwake, throwIfAsleep } from "../../sleep/wake.ts";
import { firstStarted } from "../container/locate.ts";

/** The API's filter for a stack's objects. */
export const stackFilter = (name: string) => ({
  filters: JSON.stringify({ label: [`${STACK_LABEL}=${name}`] }),
});

type Network = StackObjects["networks"][number] & { Labels?: Record<string, string> | null };

/** A stack's services, and all networks, secrets and configs, which it may refer to. */
export async function fetchObjects(client: Client, name: string): Promise<StackObjects> {
  const [services, networks, secrets, configs] = await Promise.all([
    client.call("GET /services", { query: stackFilter(name) }),
    client.call("GET /networks"),
    client.call("GET /secrets"),
    client.call("GET /configs"),
  ]);
  return { services, networks, secrets, configs } as unknown as StackObjects;
}

/** The objects with a stack's label. */
export async function fetchStackObjects(client: Client, name: string): Promise<StackObjects> {
  const objects = await fetchObjects(client, name);
  const isOwn = (labels: Record<string, string> | null | undefined) => labels?.[STACK_LABEL] === name;
  return {
    services: objects.services,
    networks: objects.networks.filter((network: Network) => isOwn(network.Labels)),
    secrets: objects.secrets.filter(({ Spec }) => isOwn(Spec.Labels)),
    configs: objects.configs.filter(({ Spec }) => isOwn(Spec.Labels)),
  };
}

/** A service's name without the stack prefix, as written in the compose file. */
export function shortName(stack: string, service: string): string {
  return service.startsWith(`${stack}_`) ? service.slice(stack.length + 1) : service;
}

/** A stack's service's key in the compose file. */
export function keyOfService({ Spec: { Name, Labels, TaskTemplate } }: Service): string {
  return composeKey(
    Labels?.[STACK_LABEL] ?? "",
    Name,
    TaskTemplate.Networks?.flatMap(({ Aliases }) => Aliases ?? []) ?? [],
  );
}

export function isJobService({ Spec: { Mode } }: Service): boolean {
  return Boolean(Mode.ReplicatedJob || Mode.GlobalJob);
}

/** Finds services of a stack by short or full name, or all if `names` is empty. Excludes the one-off services of `stack run`. */
export async function findServices(
  client: Client,
  stack: string,
  names: string[],
  query: { status?: boolean } = {},
): Promise<Service[]> {
  const found = await client.call("GET /services", { query: { ...stackFilter(stack), ...query } });
  const all = found
    .filter(({ Spec }) => factsIn(Spec.Labels).runOf === undefined)
    .sort((a, b) => (a.Spec.Name < b.Spec.Name ? -1 : 1));
  if (names.length === 0) return all;
  const known = all.map(keyOfService);
  return names.map((name) => {
    const service =
      all.find(({ Spec }) => Spec.Name === clusterName(stack, name)) ??
      all.find(({ Spec }) => Spec.Name === name);
    if (service) return service;
    if (known.length === 0) throw invalid(`stack ${stack} is not deployed`);
    throw invalid(
      `stack ${stack} has no service ${name}; ${didYouMean(name, known) || `available: ${known.join(", ")}`}`,
    );
  });
}

/** The parts of `web.2`; `web` has no slot. */
export function splitSlot(name: string): { key: string; slot: number | undefined } {
  const [, key = name, slot] = /^(.+)\.(\d+)$/.exec(name) ?? [];
  return { key, slot: slot === undefined ? undefined : Number(slot) };
}

/**
 * Returns the container of a service's first running task, or of a replica such as `web.2`, and a client routed to its node.
 * With `orOneOff`, falls back to a one-off task if the service is not deployed.
 */
export async function runningTask(
  client: Client,
  stack: string,
  name: string,
  { orOneOff = false } = {},
): Promise<{ client: Client; container: string }> {
  const { key, slot } = splitSlot(name);
  const all =
    orOneOff && slot === undefined ? await client.call("GET /services", { query: stackFilter(stack) }) : [];
  const isDeployed = all.some(({ Spec }) => Spec.Name === clusterName(stack, key));
  const oneOffs = isDeployed ? [] : all.filter(({ Spec }) => factsIn(Spec.Labels).runOf === key);
  const services = oneOffs.length > 0 ? oneOffs : await findServices(client, stack, [key]);
  for (const service of services) await keepAwake(client, service);
  // A job's task has the desired state "complete", not "running".
  const desired = oneOffs.length > 0 ? {} : { "desired-state": ["running"] };
  const filters = JSON.stringify({ service: services.map(({ ID }) => ID), ...desired });
  const task = firstStarted(await client.call("GET /tasks", { query: { filters } }), slot);
  if (!task) {
    const service = services[0]?.Spec.Name ?? key;
    await throwIfAsleep(client, service);
    throw invalid(`${name} has no running task: see creel why service ${service}`);
  }
  return { client: client.ofTask(task.ID), container: task.Status.ContainerStatus!.ContainerID };
}
