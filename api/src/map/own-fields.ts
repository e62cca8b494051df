import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { HostPorts } from "@creel/shared/host-ports";
import { factsIn, labelsFor } from "@creel/shared/service-facts";
import { keepOwnContainerFields } from "./service-container.ts";

/**
 * Keeps the fields that Docker's API does not have if an update omits them, as clients that do not know them do. `null`
 * removes a field.
 */
export function keepOwnFields(spec: ServiceSpec, body: ServiceBody, { spec: existing }: Service): void {
  const [container, before] = [spec.task?.container, existing?.task?.container];
  const sent = body.TaskTemplate?.ContainerSpec ?? {};
  if (container && before) keepOwnContainerFields(container, sent, before);
  if (factsIn(existing?.labels).isImpliedJob) keepJob(spec, existing);
  // a policy that the client gives takes its place
  if (existing?.mayEnd && spec.task?.restart?.condition === existing.task?.restart?.condition)
    spec.mayEnd = true;
  keepAddresses(spec.endpoint?.ports ?? [], body, existing?.endpoint?.ports ?? []);
}

/** Each address is given out once, since a port may be published on several. */
function keepAddresses(ports: PortConfig[], body: ServiceBody, existing: PortConfig[]): void {
  const omitted = new Set(ports.filter((_, i) => !("HostIP" in (body.EndpointSpec?.Ports?.[i] ?? {}))));
  const sent = new HostPorts(ports.filter((port) => port.publishedPort !== 0 && !omitted.has(port)));
  const left = existing.filter(({ hostIp }) => hostIp !== "");
  for (const port of omitted) {
    const n = left.findIndex((other) => isSamePort(other, port) && !sent.conflictsWith(other));
    port.hostIp = left.splice(n, n < 0 ? 0 : 1)[0]?.hostIp ?? "";
  }
}

/** Other clients send the same compose file with the mode of a server. */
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
