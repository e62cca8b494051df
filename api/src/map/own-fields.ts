import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";
import { factsIn, labelsFor } from "@creel/shared/service-facts";
import { keepOwnContainerFields } from "./service-container.ts";

/**
 * Preserves Creel's own fields if an update omits them, as clients that only know Docker's API do. `null`
 * removes a field.
 */
export function keepOwnFields(spec: ServiceSpec, body: ServiceBody, { spec: existing }: Service): void {
  const [container, before] = [spec.task?.container, existing?.task?.container];
  const sent = body.TaskTemplate?.ContainerSpec ?? {};
  if (container && before) keepOwnContainerFields(container, sent, before);
  if (factsIn(existing?.labels).isImpliedJob) keepJob(spec, existing);
  // a restart policy from the client overrides it
  if (existing?.mayEnd && spec.task?.restart?.condition === existing.task?.restart?.condition)
    spec.mayEnd = true;
  keepAddresses(spec.endpoint?.ports ?? [], body, existing?.endpoint?.ports ?? []);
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
