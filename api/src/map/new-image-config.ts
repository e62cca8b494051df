import { posix } from "node:path";
import {
  applyChanges,
  type ImageConfig,
  portsOf,
  readImage,
  withVariables,
  writeConfig,
} from "@creel/builder";
import type { CreateContainer } from "@creel/shared/api/container-config";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";

/** The defaults for containers of an imported image, in JSON. */
export function importedConfig(changes: string[]): Buffer {
  return Buffer.from(JSON.stringify(writeConfig(applyChanges(readImage({}).config, changes))));
}

/**
 * The container defaults of a committed image. Merges, in order: those of the container's image (`document`
 * is its whole configuration), the container's, the request body's, and the instructions of `--change`.
 */
export function committedConfig(
  document: Uint8Array,
  container: Container,
  body: CreateContainer,
  changes: string[],
): Buffer {
  const image = JSON.parse(Buffer.from(document).toString());
  const config = applyChanges(withBody(withContainer(readImage(image).config, container), body), changes);
  const unknown = Object.entries(image.config ?? {}).filter(([name]) => !Object.hasOwn(config, name));
  return Buffer.from(JSON.stringify({ ...Object.fromEntries(unknown), ...writeConfig(config) }));
}

function withContainer(config: ImageConfig, container: Container): ImageConfig {
  const { mounts = [], stopSignal, healthcheck: check } = container.spec ?? {};
  const anonymous = mounts.filter(({ type, source }) => type === "volume" && source === "");
  return {
    ...config,
    Entrypoint: container.mergedEntrypoint,
    Cmd: container.mergedCmd,
    Env: container.mergedEnv,
    WorkingDir: container.mergedWorkingDir,
    User: container.mergedUser,
    Labels: container.mergedLabels,
    ExposedPorts: container.mergedExposedPorts,
    StopSignal: stopSignal || config.StopSignal,
    Volumes: [...config.Volumes, ...anonymous.map(({ target }) => target)],
    ...(check && {
      Healthcheck: {
        Test: check.test,
        Interval: check.intervalNanos,
        Timeout: check.timeoutNanos,
        StartPeriod: check.startPeriodNanos,
        StartInterval: check.startIntervalNanos,
        Retries: check.retries,
      },
    }),
  };
}

function withBody(config: ImageConfig, body: CreateContainer): ImageConfig {
  const { Healthcheck: check } = body;
  const words = (given: string | string[] | null | undefined, otherwise: string[]) =>
    given?.length ? [given].flat() : otherwise;
  const ports = Object.keys(body.ExposedPorts ?? {}).flatMap((port) => portsOf(port));
  return {
    ...config,
    ExposedPorts: [...config.ExposedPorts, ...ports],
    Env: withVariables(config.Env, body.Env?.filter((entry) => entry.indexOf("=") > 0) ?? []),
    Labels: { ...config.Labels, ...body.Labels },
    Volumes: [...config.Volumes, ...Object.keys(body.Volumes ?? {})],
    User: body.User || config.User,
    WorkingDir: body.WorkingDir ? posix.resolve("/", config.WorkingDir, body.WorkingDir) : config.WorkingDir,
    OnBuild: [...config.OnBuild, ...(body.OnBuild ?? [])],
    StopSignal: body.StopSignal || config.StopSignal,
    Entrypoint: words(body.Entrypoint, config.Entrypoint),
    Cmd: words(body.Cmd, config.Cmd),
    Shell: words(body.Shell, config.Shell),
    ...(check?.Test?.length && {
      Healthcheck: {
        Test: check.Test,
        Interval: check.Interval ?? 0,
        Timeout: check.Timeout ?? 0,
        StartPeriod: check.StartPeriod ?? 0,
        StartInterval: check.StartInterval ?? 0,
        Retries: check.Retries ?? 0,
      },
    }),
  };
}
