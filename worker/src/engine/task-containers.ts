import type { Clock } from "@creel/shared";
import type { WaitResult } from "@creel/shared/gen/engine/v1/container.ts";
import type { Started } from "@creel/shared/gen/engine/v1/engine.ts";
import type { Engine, StartedContainer } from "../dependencies.ts";
import { EngineBatches } from "./batches.ts";
import type { EngineClient } from "./client.ts";
import { retryingAfterInternalPause } from "./internal-pauses.ts";

const REMOVE_TIMEOUT_MS = 120_000;
const DEFAULT_START = { listenTimeoutMs: 0, syncStart: false };

type TaskContainers = Pick<
  Required<Engine>,
  `${"create" | "start" | "stop" | "remove" | "inspect" | "wait"}Container` | "listeners" | "clientActivity"
>;

/** The engine's operations on the containers of tasks, which are sent in batches. */
export function taskContainers(client: EngineClient, clock: Clock): TaskContainers {
  const batches = new EngineBatches(client, clock);
  return {
    async createContainer(name, spec, reuse, start) {
      const launch = { create: { name, spec, reuse }, id: "", ...DEFAULT_START, ...start };
      if (!start) {
        const [created] = batches.add({ $case: "launch", value: { ...launch, start: false } }, ["created"]);
        return { id: await created };
      }
      const step = { $case: "launch", value: { ...launch, start: true } } as const;
      const [created, started, exit] = batches.add(step, ["created", "started", "exited"]);
      return { id: await created, started: () => withExit(started, exit) };
    },
    startContainer: retryingAfterInternalPause((id, start) => {
      const value = { create: undefined, id, start: true, ...DEFAULT_START, ...start };
      const [started, exit] = batches.add({ $case: "launch", value }, ["started", "exited"]);
      return withExit(started, exit);
    }),
    async stopContainer(id, graceSeconds) {
      const value = { id, timeoutSeconds: graceSeconds, defaultTimeout: false, signal: "" };
      await batches.add({ $case: "stop", value }, ["done"], graceSeconds * 1000 + REMOVE_TIMEOUT_MS)[0];
    },
    async removeContainer(id) {
      const value = { id, force: true, volumes: true };
      await batches.add({ $case: "remove", value }, ["done"], REMOVE_TIMEOUT_MS)[0];
    },
    inspectContainer: (id) => batches.add({ $case: "inspect", value: { id } }, ["container"])[0],
    waitContainer: (id) => batches.add({ $case: "wait", value: { id } }, ["exited"])[0],
    listeners: (id) => batches.add({ $case: "listeners", value: { id } }, ["listeners"])[0],
    clientActivity: (id) => batches.add({ $case: "listening", value: { id } }, ["listening"])[0],
  };
}

async function withExit(started: Promise<Started>, exit: Promise<WaitResult>): Promise<StartedContainer> {
  return { ...(await started), exit };
}
