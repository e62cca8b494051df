// A node's steps in a migration from or to Docker. Each is idempotent, and none deletes any of Docker's data.

import { connect } from "node:net";
import { pipeline } from "node:stream/promises";
import { CreelError, sleep, unless } from "@creel/shared";
import type {
  DockerResult,
  DockerStep,
  LayerStep,
  MigratedContainer,
  MigratedImage,
} from "@creel/shared/gen/cluster/v1/docker.ts";
import { isFolder } from "@creel/shared/volume-mounts";
import { copyLocally } from "../volumes/copy.ts";
import { withDiskReserve } from "../volumes/disk-space.ts";
import { permanentError, type StepContext } from "../volumes/environment.ts";
import { findCertificates, findTaskCertificates } from "./certificates.ts";
import { Docker, isRunning, LONG_TIMEOUT_MS, unreachable } from "./client.ts";
import { MigratedLayers } from "./layers.ts";
import { findSites, probeMigratedSites } from "./sites.ts";
import { survey } from "./survey.ts";
import { holdVolumes, readSwarmFile, requireRunning, setSwarmServiceRunning } from "./swarm.ts";
import { requireUnchanged, returnFile } from "./uploaded-files.ts";
import { requireNoWriter } from "./writers.ts";

const POLL_MS = 100;
const STEADY_MS = 3_000;

/** Runs one migration step. Most steps fail on a node without Docker. */
export async function doDockerStep(
  context: StepContext,
  { kind }: DockerStep,
): Promise<Partial<DockerResult> | undefined> {
  if (kind?.$case === "findCertificates" && kind.value.taskId)
    return { certificates: await findTaskCertificates(context, kind.value.taskId, kind.value.hosts) };
  const docker = await Docker.find(context);
  if (kind?.$case === "survey") return { survey: docker && (await survey(context, docker, kind.value)) };
  if (kind?.$case === "layer") return { warnings: await runLayerStep(context, docker, kind.value) };
  if (!docker) throw unreachable("dockerd is not running");
  switch (kind?.$case) {
    case "importImage":
      return { digest: await withDiskReserve(context, (inner) => importImage(inner, docker, kind.value)) };
    case "readFile":
      return await readSwarmFile(docker, kind.value);
    case "findCertificates":
      return { certificates: await findCertificates(docker, kind.value) };
    case "probeSites": {
      const sites = kind.value.project ? await findSites(docker, kind.value) : kind.value.known;
      return { sites: await probeMigratedSites(sites, context.signal) };
    }
    case "copy": {
      const { from, to, last } = kind.value;
      const check = async (): Promise<void> =>
        last ? requireNoWriter(docker, isFolder(from) ? from : to) : undefined;
      await check();
      const copiedAt = await copyLocally(context, kind.value);
      await check();
      return { copiedAt };
    }
    case "hold":
      return void (await holdVolumes(docker, kind.value));
    case "stop":
      await stop(context, docker, kind.value);
      // its ports are free now
      return void context.describeNode();
    case "start":
      await setRestartPolicy(docker, kind.value.id, kind.value.restart);
      return void (kind.value.running && (await docker.post(`/containers/${kind.value.id}/start`)));
    case "confirm":
      return void (await requireStable(context, docker, kind.value));
    case "stopService":
    case "startService":
      return void (await setSwarmServiceRunning(docker, kind.value, kind.$case === "startService"));
    case "awaitService":
      return void (await requireRunning(docker, kind.value));
    case undefined:
      throw permanentError("this step was added in a newer release");
  }
}

/** Runs one action of a writable layer's transfer, and returns warnings. */
async function runLayerStep(
  context: StepContext,
  docker: Docker | undefined,
  { action, container, image, suffix, isForward, isRollback, redeploys }: LayerStep,
): Promise<string[]> {
  if (!container?.layer) return [];
  const { id, name, layer } = container;
  const layers = MigratedLayers.of(context);
  if (action === "release") {
    const wasWaiting = await layers.release(layer, redeploys);
    return wasWaiting && layer.path && isForward
      ? [
          `${layer.replica} has not started on the node of ${name}, whose files outside volumes are only in Docker`,
        ]
      : [];
  }
  const needsStop = action === "stage-last" || action === "give-back";
  if (needsStop && isRunning((await docker?.container(id))?.State.Status ?? ""))
    throw permanentError(`Docker's container ${name} has been started again`);
  if (action === "give-back") {
    await layers.returnToDocker(layer, suffix, context.signal);
    return (
      await Promise.all(layer.uploads.map((file) => returnFile(context, file, suffix, isRollback)))
    ).flat();
  }
  if (action !== "hold") {
    layer.uploads.forEach(requireUnchanged);
    await withDiskReserve(context, (inner) => layers.stage(inner, layer, image, needsStop));
  } else if (layer.path) await layers.hold(layer, image);
  return [];
}

/** Stops a container and waits for its exit. Swarm stops its own tasks, so for those it only waits. */
async function stop(
  { clock, signal }: StepContext,
  docker: Docker,
  { id, isTask }: MigratedContainer,
): Promise<void> {
  if (!isTask) {
    // otherwise a container with `restart: always` returns with dockerd's next start
    await setRestartPolicy(docker, id, "no");
    await docker.post(`/containers/${id}/stop`, undefined, LONG_TIMEOUT_MS);
  }
  while (isRunning((await docker.container(id))?.State.Status ?? "")) await sleep(clock, POLL_MS, signal);
}

/** Throws if the container keeps exiting. It is restarted once, as its database may not have been ready. Exit code 0 is fine. */
async function requireStable(
  { clock, signal }: StepContext,
  docker: Docker,
  { id }: MigratedContainer,
): Promise<void> {
  const state = async () => (await docker.container(id))?.State;
  const first = await state();
  if (first?.Status === "exited" && first.ExitCode !== 0) await docker.post(`/containers/${id}/start`);
  const before = await state();
  await sleep(clock, STEADY_MS, signal);
  const after = await state();
  if (after?.ExitCode !== 0 || after.StartedAt !== before?.StartedAt)
    throw new CreelError("conflict", { message: "it keeps exiting" });
}

function setRestartPolicy(docker: Docker, id: string, policy: string): Promise<void> {
  const [Name, count = 0] = policy.split(":");
  return docker.post(`/containers/${id}/update`, {
    RestartPolicy: { Name, MaximumRetryCount: Number(count) },
  });
}

/** Imports an image from Docker and returns its digest in Creel. Never moves an existing tag, which other stacks may use. */
async function importImage(
  { engine: { images }, signal }: StepContext,
  docker: Docker,
  { id, name, isLocal }: MigratedImage,
): Promise<string> {
  const find = (ref: string) => images.inspect({ ref }).catch(unless("no_such_image"));
  let loaded = (await find(id))?.id;
  if (!loaded) {
    const archive = await docker.open("GET", `/images/${id}/get`, undefined, LONG_TIMEOUT_MS);
    try {
      for await (const { kind } of images.loadUnnamed({ quiet: true }, { signal })) {
        if (kind?.$case === "done") [loaded] = kind.value.ids;
        // the engine reports a truncated archive
        if (kind?.$case === "socket")
          pipeline(archive, connect({ path: kind.value, allowHalfOpen: true }).resume()).catch(() => {});
      }
    } finally {
      archive.destroy();
    }
  }
  if (!loaded) throw permanentError(`Docker's archive of ${name} has no image`);
  if (isLocal && !(await find(name))) await images.tag({ source: loaded, target: name });
  return (await images.getManifest({ ref: loaded })).digest;
}
