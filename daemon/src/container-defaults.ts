import { isIP } from "node:net";
import { invalid } from "@creel/shared";
import type { ContainerSpec, Dns, Ulimit } from "@creel/shared/gen/engine/v1/container.ts";
import { sizeInBytes } from "@creel/shared/text";
import type { EngineClient } from "@creel/worker";

/** What containers get that do not have their own settings. */
export interface ContainerDefaults {
  ulimits: Ulimit[];
  /** Bytes of /dev/shm; 0: the engine's default. */
  shmSize: number;
  dns: Dns;
  noNewPrivileges: boolean;
}

/** The settings from flags and configuration file, before validation. */
export interface ContainerSettings {
  /** Each NAME=SOFT[:HARD]. */
  defaultUlimit?: string[];
  defaultShmSize?: string;
  dns?: string[];
  dnsOpt?: string[];
  dnsSearch?: string[];
  noNewPrivileges?: boolean;
}

function ulimit(text: string): Ulimit {
  const [, name = "", soft = "", hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  if (name === "")
    throw invalid(`invalid default ulimit ${text}: use NAME=SOFT[:HARD], such as nofile=64000`);
  return { name, soft: Number(soft), hard: Number(hard) };
}

function size(text: string): number {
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
    ulimits: (settings.defaultUlimit ?? []).map(ulimit),
    shmSize: size(settings.defaultShmSize || "0"),
    dns: { servers, options: settings.dnsOpt ?? [], search: settings.dnsSearch ?? [] },
    noNewPrivileges: settings.noNewPrivileges ?? false,
  };
}

const either = (own: string[] | undefined, other: string[]) => (own?.length ? own : other);

/** Adds the defaults to what a container's spec leaves open. */
export function withDefaults(spec: ContainerSpec, defaults: ContainerDefaults): ContainerSpec {
  const own = spec.resources?.ulimits ?? [];
  const missing = defaults.ulimits.filter(({ name }) => own.every((each) => each.name !== name));
  return {
    ...spec,
    shmSize: spec.shmSize || defaults.shmSize,
    ...(spec.resources && { resources: { ...spec.resources, ulimits: [...own, ...missing] } }),
    ...(spec.security && {
      security: {
        ...spec.security,
        noNewPrivileges: spec.security.noNewPrivileges || defaults.noNewPrivileges,
      },
    }),
    dns: {
      servers: either(spec.dns?.servers, defaults.dns.servers),
      options: either(spec.dns?.options, defaults.dns.options),
      search: either(spec.dns?.search, defaults.dns.search),
    },
  };
}

/** Makes every container that is created through `client` get the defaults: those of the API and those of services. */
export function useDefaults({ containers }: EngineClient, defaults: () => ContainerDefaults): void {
  const { create } = containers;
  containers.create = ({ name, spec }, options) =>
    create({ name, spec: spec && withDefaults(spec, defaults()) }, options);
}
