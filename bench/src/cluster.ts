import { setTimeout as delay } from "node:timers/promises";
import type { Rest } from "../../tools/src/rest.ts";

const LIMIT_MS = 120_000;
/** Each query takes CPU time of the daemon that is measured. */
const POLL_MS = 40;

/** The fields of a task that benches use. */
export interface Task {
  ID: string;
  NodeID: string;
  DesiredState: string;
  Status: { State: string; Timestamp: string; Err?: string; ContainerStatus?: { ContainerID: string } };
  NetworksAttachments?: { Network: { Spec: { Name: string } }; Addresses: string[] }[];
}

/** The tasks of a service. */
export function tasksOf(rest: Rest, service: string): Promise<Task[]> {
  return rest.get(`/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [service] }))}`);
}

/** A task's address on a network. */
export function addressOf(task: Task, network: string): string {
  const attachment = task.NetworksAttachments?.find((each) => each.Network.Spec.Name === network);
  const address = attachment?.Addresses[0]?.split("/")[0];
  if (address === undefined) throw new Error(`task ${task.ID} has no address on ${network}`);
  return address;
}

/** Calls `ask` until it returns a value, for two minutes at most. */
export async function poll<T>(
  what: string,
  ask: () => Promise<T | undefined>,
  everyMs = POLL_MS,
): Promise<T> {
  const until = Date.now() + LIMIT_MS;
  for (;;) {
    const found = await ask();
    if (found !== undefined) return found;
    if (Date.now() > until) throw new Error(`${what}: still waiting after ${LIMIT_MS / 1000} s`);
    await delay(everyMs);
  }
}

/** A service of one replica. */
export interface ServiceOptions {
  name: string;
  image: string;
  args?: string[];
  network: string;
  /** The node it runs on. */
  node?: string;
  /** A port that is published on all nodes, for port 8080 of the service. */
  publish?: number;
}

/** Creates a service and returns its id. */
export async function createService(rest: Rest, options: ServiceOptions): Promise<string> {
  const { name, image, args = [], network, node, publish } = options;
  const { ID } = await rest.post<{ ID: string }>("/services/create", {
    Name: name,
    TaskTemplate: {
      ContainerSpec: { Image: image, Args: args },
      Networks: [{ Target: network }],
      ...(node && { Placement: { Constraints: [`node.hostname==${node}`] } }),
    },
    Mode: { Replicated: { Replicas: 1 } },
    ...(publish && {
      EndpointSpec: { Ports: [{ Protocol: "tcp", TargetPort: 8080, PublishedPort: publish }] },
    }),
  });
  return ID;
}

/** The service's only task, when it runs. */
export function runningTask(rest: Rest, service: string): Promise<Task> {
  return poll("the first task", async () =>
    (await tasksOf(rest, service)).find((task) => task.Status.State === "running"),
  );
}
