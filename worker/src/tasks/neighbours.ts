// A task's neighbours are the local containers whose network, PID or IPC namespace it joins (`network_mode: service:NAME`).

import type { ContainerSpec as TaskContainer } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container, ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { joinedServices } from "@creel/shared/stack";
import type { TaskIntent } from "./volumes.ts";

const SERVICE_NAME_LABEL = "com.docker.swarm.service.name";
const JOINED = "container:";

/** The containers whose namespaces a task shares, by service. A service without a running task on this node is missing. */
export function neighboursOf(
  task: TaskContainer,
  containers: Container[],
  intentOf: (container: Container) => TaskIntent,
): Map<string, string> {
  const running = containers
    .filter((each) => each.state?.status === "running" && intentOf(each) === "wanted")
    .sort((a, b) => Number(BigInt(a.createdNanos) - BigInt(b.createdNanos)));
  const newest = new Map(running.map(({ id, spec }) => [spec.labels[SERVICE_NAME_LABEL]!, id]));
  return new Map([...newest].filter(([service]) => joinedServices(task).includes(service)));
}

/** Returns the spec configured to join the neighbours' namespaces. */
export function withNeighbours(
  spec: ContainerSpec,
  { runOptions }: TaskContainer,
  neighbours: Map<string, string>,
): ContainerSpec {
  const { networkOf, pidOf, ipcOf } = runOptions ?? {};
  const mode = (service: string) => `${JOINED}${neighbours.get(service)}`;
  return {
    ...spec,
    ...(networkOf && {
      networkMode: mode(networkOf),
      networks: [],
      ports: [],
      hostname: "",
      dns: undefined,
      extraHosts: [],
    }),
    ...(pidOf && { pidMode: mode(pidOf) }),
    ...(ipcOf && { ipcMode: mode(ipcOf) }),
  };
}

/** The ids of the containers whose namespaces this one is in. */
export function joinedContainers({ spec }: Container): string[] {
  const modes = [spec.networkMode, spec.pidMode, spec.ipcMode].filter((mode) => mode.startsWith(JOINED));
  return [...new Set(modes)].map((mode) => mode.slice(JOINED.length));
}
