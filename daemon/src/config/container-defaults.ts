import { isIP } from "node:net";
import { invalid, type Logger, messageOf } from "@creel/shared";
import type {
  ContainerSpec,
  CreateContainerRequest,
  Dns,
  Ulimit,
} from "@creel/shared/gen/engine/v1/container.ts";
import type { BatchStep } from "@creel/shared/gen/engine/v1/engine.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { sizeInBytes } from "@creel/shared/text";
import type { EngineClient } from "@creel/worker";
import { limitProcesses } from "./process-limits.ts";

/** Node-wide defaults for settings that a container's spec leaves unset. */
export interface ContainerDefaults {
  ulimits: Ulimit[];
  /** Bytes of /dev/shm; 0: the engine's default. */
  shmSize: number;
  dns: Dns;
  noNewPrivileges: boolean;
  /** Applies only to tasks; 0: no limit. Undefined: derived from the node's own limit. */
  pidsLimit?: number | undefined;
}

/** The settings from flags and configuration file, before validation. */
export interface ContainerSettings {
  /** Each NAME=SOFT[:HARD]. */
  defaultUlimit?: string[];
  defaultPidsLimit?: number;
  defaultShmSize?: string;
  dns?: string[];
  dnsOpt?: string[];
  dnsSearch?: string[];
  noNewPrivileges?: boolean;
}

function parseUlimit(text: string): Ulimit {
  const [, name = "", soft = "", hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  if (name === "")
    throw invalid(`invalid default ulimit ${text}: use NAME=SOFT[:HARD], such as nofile=64000`);
  return { name, soft: Number(soft), hard: Number(hard) };
}

function parseShmSize(text: string): number {
  const bytes = sizeInBytes(text);
  if (bytes === undefined)
    throw invalid(`invalid default-shm-size ${text}: use a number and a unit, such as 128m`);
  return bytes;
}

/** Validates the settings. */
export function containerDefaults(settings: ContainerSettings): ContainerDefaults {
  const servers = settings.dns ?? [];
  for (const server of servers)
    if (isIP(server) === 0) throw invalid(`invalid DNS server ${server}: use an IP address`);
  return {
    ulimits: (settings.defaultUlimit ?? []).map(parseUlimit),
    shmSize: parseShmSize(settings.defaultShmSize || "0"),
    dns: { servers, options: settings.dnsOpt ?? [], search: settings.dnsSearch ?? [] },
    noNewPrivileges: settings.noNewPrivileges ?? false,
    pidsLimit: settings.defaultPidsLimit,
  };
}

const orDefault = (own: string[] | undefined, other: string[]) => (own?.length ? own : other);

/** Fills the unset fields of a spec with the defaults. */
export function withDefaults(spec: ContainerSpec, defaults: ContainerDefaults): ContainerSpec {
  const own = spec.resources?.ulimits ?? [];
  const missing = defaults.ulimits.filter(({ name }) => own.every((each) => each.name !== name));
  const pidsLimit = spec.resources?.pidsLimit || (TASK_LABEL in spec.labels && defaults.pidsLimit) || 0;
  return {
    ...spec,
    shmSize: spec.shmSize || defaults.shmSize,
    ...(spec.resources && { resources: { ...spec.resources, pidsLimit, ulimits: [...own, ...missing] } }),
    ...(spec.security && {
      security: {
        ...spec.security,
        noNewPrivileges: spec.security.noNewPrivileges || defaults.noNewPrivileges,
      },
    }),
    dns: {
      servers: orDefault(spec.dns?.servers, defaults.dns.servers),
      options: orDefault(spec.dns?.options, defaults.dns.options),
      search: orDefault(spec.dns?.search, defaults.dns.search),
    },
  };
}

/** Wraps both calls that create containers: `create` for standalone ones, and `batch` for tasks. */
export function useDefaults(
  { containers }: EngineClient,
  defaults: () => ContainerDefaults,
  cgroupParent: string,
  logger: Logger,
): void {
  let automaticPidsLimit: number | undefined;
  const current = (): ContainerDefaults => {
    const given = defaults();
    try {
      if (given.pidsLimit !== 0) automaticPidsLimit ??= limitProcesses(cgroupParent);
    } catch (error) {
      automaticPidsLimit = 0;
      logger.warn({ error: messageOf(error) }, "cannot limit the processes of containers");
    }
    return { ...given, pidsLimit: given.pidsLimit ?? automaticPidsLimit };
  };
  const complete = ({ spec, ...request }: CreateContainerRequest): CreateContainerRequest => ({
    ...request,
    spec: spec && withDefaults(spec, current()),
  });
  const completeStep = ({ kind }: BatchStep): BatchStep =>
    kind?.$case === "launch" && kind.value.create
      ? { kind: { ...kind, value: { ...kind.value, create: complete(kind.value.create) } } }
      : { kind };
  const { create, batch } = containers;
  containers.create = (request, options) => create(complete(request), options);
  containers.batch = ({ steps }, options) => batch({ steps: steps.map(completeStep) }, options);
}
