import { invalid } from "@creel/shared";
import { BACKGROUND_RESOURCES } from "@creel/shared/background";
import type { StepMount } from "@creel/shared/gen/engine/v1/build.ts";
import { ContainerSpec, Resources } from "@creel/shared/gen/engine/v1/container.ts";
import { proxyEnvironment } from "../plan/arguments.ts";
import { type FileOrigin, type RunStep, SCRIPT_DIRECTORY, type StepMountPlan } from "../plan/types.ts";
import type { RunOptions } from "../types.ts";
import { below, type EngineFiles, imageSource, literal } from "./engine-files.ts";
import { checksum } from "./file-actions.ts";
import type { SolveContext } from "./solve-context.ts";

/** The host name in `RUN` steps. It is constant, so that files which contain it are reproducible. */
const HOSTNAME = "buildkitsandbox";

/** The container spec for a `RUN`. */
export function runSpec({ request }: SolveContext, step: RunStep): ContainerSpec {
  const { run, buildArgs } = request;
  if (step.insecure && !run.allowInsecure)
    throw invalid(
      "security.insecure is not allowed: build with --allow security.insecure, on a node with --allow-insecure-builds",
    );
  const mode = networkOf(run, step);
  const isMode = ["", "none", "host"].includes(mode) || mode.startsWith("container:");
  return ContainerSpec.fromPartial({
    cmd: step.arguments,
    env: [...step.environment, ...proxyEnvironment(buildArgs)],
    workingDir: step.workingDirectory,
    hostname: hostnameOf(request),
    networkMode: isMode ? mode : "",
    networks: isMode ? [] : [{ network: mode }],
    extraHosts: run.extraHosts,
    shmSize: run.shmSize,
    security: step.insecure && { privileged: true },
    cgroupParent: run.cgroupParent,
    resources: Resources.fromPartial({
      ...run.resources,
      ...BACKGROUND_RESOURCES,
      cpuShares: run.resources.cpuShares || BACKGROUND_RESOURCES.cpuShares,
    }),
  });
}

/**
 * The inputs of a `RUN`'s cache key: everything that the command sees, except secrets, proxies, hosts and
 * limits.
 */
export async function runKey(
  context: SolveContext,
  step: RunStep,
  filesOf: (origin: FileOrigin) => Promise<EngineFiles>,
): Promise<unknown> {
  const { request } = context;
  return {
    kind: "run",
    arguments: step.arguments,
    environment: step.environment,
    workingDirectory: step.workingDirectory,
    user: step.user,
    ...(step.insecure && { insecure: true }),
    network: networkOf(request.run, step),
    hostname: hostnameOf(request),
    script: step.script,
    mounts: await Promise.all(step.mounts.map((mount) => mountKey(context, mount, filesOf))),
  };
}

async function mountKey(
  context: SolveContext,
  { type, target, origin, source, readOnly, uid, gid, mode, size, env }: StepMountPlan,
  filesOf: (origin: FileOrigin) => Promise<EngineFiles>,
): Promise<unknown> {
  const seen = { type, target, readOnly, uid, gid, mode, size, env };
  if (!hasFiles({ type, origin })) return seen;
  const files = await filesOf(origin);
  const selection = {
    source: files.source,
    paths: [below(files, literal(source))],
    exclude: [],
    parents: false,
  };
  return { ...seen, content: await checksum(context, selection) };
}

/** The mounts of a `RUN` for the engine. `script` is the image that has its script. */
export async function runMounts(
  step: RunStep,
  script: string,
  filesOf: (origin: FileOrigin) => Promise<EngineFiles>,
): Promise<StepMount[]> {
  const mounts = await Promise.all(
    step.mounts.map(async ({ origin, source, ...mount }) => {
      if (!hasFiles({ type: mount.type, origin })) return { ...mount, source: undefined, sourcePath: "" };
      const files = await filesOf(origin);
      const sourcePath = files.root === "/" ? source : `${files.root}${source === "/" ? "" : source}`;
      return { ...mount, source: files.source, sourcePath };
    }),
  );
  if (script === "") return mounts;
  return [...mounts, { ...EMPTY_MOUNT, target: SCRIPT_DIRECTORY, source: imageSource(script) }];
}

/** Whether a mount has a source: a bind mount, or a cache with initial content. */
function hasFiles({ type, origin }: Pick<StepMountPlan, "type" | "origin">): boolean {
  return type === "bind" || (type === "cache" && origin.kind !== "scratch");
}

const EMPTY_MOUNT: StepMount = {
  type: "bind",
  target: "",
  source: undefined,
  sourcePath: "/",
  readOnly: true,
  id: "",
  sharing: "",
  uid: 0,
  gid: 0,
  mode: 0,
  size: 0,
  required: false,
  env: "",
};

function networkOf(run: RunOptions, step: RunStep): string {
  const mode = step.network || run.network;
  return mode === "default" || mode === "bridge" ? "" : mode;
}

function hostnameOf({ run, buildArgs }: SolveContext["request"]): string {
  return buildArgs.BUILDKIT_SANDBOX_HOSTNAME || run.hostname || HOSTNAME;
}
