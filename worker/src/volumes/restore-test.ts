// The restore test: starts a service on the restored copies of its volumes.

import { hostname } from "node:os";
import { join } from "node:path";
import { elapsed, sleep } from "@creel/shared";
import { BACKGROUND_RESOURCES } from "@creel/shared/background";
import { isWithin } from "@creel/shared/data-files";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StepResult, TryService } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { type ContainerSpec, Healthcheck, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { hostPathOf } from "@creel/shared/volume-mounts";
import { sentFileWriter } from "../stacks/sent-files.ts";
import { expandTask } from "../tasks/expansion.ts";
import { withSentFiles } from "../tasks/secret-files.ts";
import { SecretsAndConfigs } from "../tasks/secrets-and-configs.ts";
import { containerSpec } from "../tasks/spec.ts";
import { withDiskReserve } from "./disk-space.ts";
import { lastOutput, removeRestoreContainer, restoreContainerName } from "./dump.ts";
import type { StepContext } from "./environment.ts";
import { throwIfOomKilled } from "./out-of-memory.ts";
import { ensureScratchVolume } from "./scratch.ts";

const POLL_MS = 250;
/** Time allowed for a database to recover its restored files, and for a program to start on empty volumes. */
const TIMEOUT_MS = { restored: 5 * 60_000, empty: 2 * 60_000 };
/** Without a health check, a program must keep running this long: a database opens its port before it replays its WAL. */
const STEADY_MS = { listening: 4_000, silent: 8_000 };
const SECOND_NANOS = 1e9;

type Outcome = Pick<StepResult, "ready" | "message">;

/** Runs the task's container until it is ready. It has no network, and none of the real volumes. */
export function tryService(outer: StepContext, request: TryService): Promise<Outcome> {
  return withDiskReserve(outer, async (context) => {
    const { engine, signal } = context;
    const { image, registryAuth } = request.task.spec.container;
    await context.ensureImage(image, registryAuth, signal);
    await removeRestoreContainer(context);
    const spec = await specOf(context, request);
    const { id } = await engine.containers.create({ name: restoreContainerName(context), spec });
    try {
      context.progress(`starting ${request.task.serviceName}`);
      await engine.containers.start({ id });
      return await waitUntilReady(context, id, TIMEOUT_MS[request.empty ? "empty" : "restored"]);
    } finally {
      await removeRestoreContainer(context);
    }
  });
}

async function specOf(context: StepContext, request: TryService): Promise<ContainerSpec> {
  const task = { ...request.task, attachments: [], ports: [], genericResources: [] };
  const values = new SecretsAndConfigs();
  values.apply(Assignments.fromPartial({ setData: request.values }));
  const template = { task, nodeId: task.nodeId, node: NodeDescription.fromPartial({ hostname: hostname() }) };
  const none = new Set<string>();
  const spec = containerSpec(template, { ingress: none, internal: none }, await expandTask(template, values));
  const sent = withSentFiles(task, spec, values);
  const copies = sent ? await sentFileWriter(context.engine, join(context.tempDir, "sent")).copy(sent) : [];
  const mounts: Mount[] = [];
  for (const mount of spec.mounts) mounts.push(await isolatedMount(context, request, mount));
  const fastIntervals = { intervalNanos: SECOND_NANOS, startIntervalNanos: SECOND_NANOS };
  return {
    ...spec,
    mounts: [...mounts, ...copies],
    // without task labels, or the worker would remove the container as an orphan
    labels: {},
    networks: [],
    networkMode: "none",
    log: { driver: "json-file", options: {} },
    healthcheck: Healthcheck.fromPartial({ ...spec.healthcheck, ...fastIntervals }),
    resources: spec.resources && { ...spec.resources, ...BACKGROUND_RESOURCES },
  };
}

/** Redirects a mount to the restored copy or an empty volume. A real one would expose live data, or a socket inside it. */
async function isolatedMount(
  context: StepContext,
  { volumes, empty }: TryService,
  mount: Mount,
): Promise<Mount> {
  const { target, readOnly, subpath, noCopy } = mount;
  const path = hostPathOf(mount);
  const name = volumes.find((each) => (path ? isWithin(each, path) : each === mount.source));
  if (name === undefined || empty) {
    const isHarmless = mount.type === "tmpfs" || (mount.type === "bind" && readOnly);
    return isHarmless ? mount : Mount.fromPartial({ type: "volume", target });
  }
  const scratch = await ensureScratchVolume(context, name, {});
  return Mount.fromPartial(
    path
      ? { type: "bind", source: join(scratch.mountpoint, path.slice(name.length)), target, readOnly }
      : { type: "volume", source: scratch.name, target, readOnly, subpath, noCopy },
  );
}

/** Polls the container until it is ready, exits or times out. */
export async function waitUntilReady(context: StepContext, id: string, timeoutMs: number): Promise<Outcome> {
  const { engine, clock, signal } = context;
  const startedAt = elapsed(clock);
  const notReady = async (what: string): Promise<Outcome> => {
    await throwIfOomKilled(context, id, "the service in the restore test");
    const output = await lastOutput(context, id);
    return { ready: false, message: `${what}${output && `: ${output}`}` };
  };
  for (let listensSince: number | undefined; ; await sleep(clock, POLL_MS, signal)) {
    signal.throwIfAborted();
    const { state, mergedHealthcheck } = await engine.containers.inspect({ id });
    const now = elapsed(clock);
    if (state?.status !== "running") return await notReady(`exits with code ${state?.exitCode}`);
    if (state.health === "healthy") return { ready: true, message: "is healthy" };
    if (now - startedAt > timeoutMs + (mergedHealthcheck?.startPeriodNanos ?? 0) / 1e6)
      return await notReady(`is not healthy within the timeout of ${Math.round((now - startedAt) / 1000)} s`);
    if (state.health !== "") continue;
    // fails if the container has just exited, which the next poll detects
    const { ports } = await engine.containers.listening({ id }).catch(() => ({ ports: [] }));
    listensSince = ports.length > 0 ? (listensSince ?? now) : undefined;
    if (listensSince !== undefined && now - listensSince >= STEADY_MS.listening)
      return { ready: true, message: `listens on port ${ports[0]}` };
    if (listensSince === undefined && now - startedAt >= STEADY_MS.silent)
      return { ready: true, message: `runs for ${STEADY_MS.silent / 1000} s` };
  }
}
