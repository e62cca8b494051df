import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";
import { factsIn, labelsFor } from "@creel/shared/service-facts";
import { withRequestedPorts } from "@creel/shared/spec-differences";
import { keepOwnContainerFields } from "./service-container.ts";
import { dropShownDefaults } from "./written-back.ts";

/**
 * Preserves Creel's own fields if an update omits them, as clients that only know Docker's API do. `null`
 * removes a field.
 */
export function keepOwnFields(spec: ServiceSpec, body: ServiceBody, { spec: existing }: Service): void {
  const [container, before] = [spec.task?.container, existing?.task?.container];
  const sent = body.TaskTemplate?.ContainerSpec ?? {};
  dropShownDefaults(spec, body, existing);
  if (existing.exposed) spec.exposed = existing.exposed;
  if (container && before) keepOwnContainerFields(container, sent, before);
  if (factsIn(existing?.labels).isImpliedJob) keepJob(spec, existing);
  // a restart policy from the client overrides it
  const conditionOf = ({ task }: ServiceSpec): string => task.restart?.condition ?? "";
  if (existing.mayEnd && conditionOf(spec) === conditionOf(existing)) spec.mayEnd = true;
  const [ports, stored] = [spec.endpoint?.ports ?? [], withRequestedPorts(existing).endpoint?.ports ?? []];
  keepAddresses(ports, body, stored);
  keepIpv6(ports, body, stored);
}

/** Each existing address is matched only once, since a port may be published on several. */
function keepAddresses(ports: PortConfig[], body: ServiceBody, existing: PortConfig[]): void {
  const omitted = new Set(ports.filter((_, i) => !("HostIP" in (body.EndpointSpec?.Ports?.[i] ?? {}))));
  const sent = new HostPorts(ports.filter((port) => port.publishedPort !== 0 && !omitted.has(port)));
  const left = existing.filter(({ hostIp }) => hostIp !== "");
  for (const port of omitted) {
    const n = left.findIndex((other) => isSamePort(other, port) && !sent.conflictsWith(other));
    port.hostIp = left.splice(n, n < 0 ? 0 : 1)[0]?.hostIp ?? "";
  }
}

function keepIpv6(ports: PortConfig[], body: ServiceBody, existing: PortConfig[]): void {
  const stated = existing.filter(({ ipv6 }) => ipv6 !== undefined);
  for (const [i, port] of ports.entries())
    if (!("IPv6" in (body.EndpointSpec?.Ports?.[i] ?? {})))
      port.ipv6 = stated.find((other) => isSamePort(other, port) && other.hostIp === port.hostIp)?.ipv6;
}

/** Keeps a job's mode when other clients send the same compose file as a long-running service. */
function keepJob(spec: ServiceSpec, existing: ServiceSpec): void {
  const { mode, task } = spec;
  const asJob = { replicated: "replicatedJob", global: "globalJob" }[(mode?.$case ?? "replicated") as string];
  if (asJob !== existing.mode?.$case || !task?.container) return;
  Object.assign(spec, { mode: existing.mode, update: undefined, rollback: undefined });
  Object.assign(spec.labels, labelsFor({ isImpliedJob: true }));
  task.restart ??= existing.task?.restart;
  task.container.healthcheck ??= existing.task?.container?.healthcheck;
}

function isSamePort(a: PortConfig, b: PortConfig): boolean {
  return (
    a.targetPort === b.targetPort &&
    a.publishedPort === b.publishedPort &&
    a.protocol === b.protocol &&
    a.publishMode === b.publishMode
  );
}
