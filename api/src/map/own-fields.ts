import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { PortConfig, Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { keepOwnContainerFields } from "./service-container.ts";

/**
 * Keeps the fields that Docker's API does not have if an update omits them, as clients that do not know them do. `null`
 * removes a field.
 */
export function keepOwnFields(spec: ServiceSpec, body: ServiceBody, { spec: existing }: Service): void {
  const [container, before] = [spec.task?.container, existing?.task?.container];
  const sent = body.TaskTemplate?.ContainerSpec ?? {};
  if (container && before) keepOwnContainerFields(container, sent, before);
  for (const [i, port] of (spec.endpoint?.ports ?? []).entries()) {
    if ("HostIP" in (body.EndpointSpec?.Ports?.[i] ?? {})) continue;
    const same = existing?.endpoint?.ports.find((other) => isSamePort(other, port));
    if (same) port.hostIp = same.hostIp;
  }
}

function isSamePort(a: PortConfig, b: PortConfig): boolean {
  return (
    a.targetPort === b.targetPort &&
    a.publishedPort === b.publishedPort &&
    a.protocol === b.protocol &&
    a.publishMode === b.publishMode
  );
}
