// The keys of compose files that only `docker compose` applies, and that `docker stack` ignores.

import type { RunOptions, Hook as TaskHook } from "@creel/shared/api/task-options";
import { labelsFor } from "@creel/shared/service-facts";
import { parseSizeOrUnlimited } from "../../options/values.ts";
import { JOINING_KEYS, joinedBy } from "../dependencies.ts";
import type { Hook, Model, Service } from "../model.ts";
import { clusterName } from "./names.ts";
import type { StackServiceSpec } from "./specs.ts";

/**
 * Applies these keys to the spec of the service `key`. `foreign` maps references to containers outside the stack to their
 * services.
 */
export function applyComposeOnlyKeys(
  spec: StackServiceSpec,
  key: string,
  { services }: Model,
  stack: string,
  foreign: ReadonlyMap<string, string>,
): void {
  const service = services[key]!;
  const task = spec.TaskTemplate;
  const joined = new Map(
    joinedBy(service, services).map(([kind, other]) => [kind, clusterName(stack, other)]),
  );
  for (const kind of JOINING_KEYS) {
    const other = foreign.get(service[kind] ?? "");
    if (other) joined.set(kind, other);
  }
  const options = runOptionsOf(service, joined, stack);
  if (Object.keys(options).length > 0) task.ContainerSpec.RunOptions = options;
  const isJoined = Object.values(services).some((other) =>
    joinedBy(other, services).some(([kind, name]) => kind === "ipc" && name === key),
  );
  if (isJoined && task.ContainerSpec.IpcMode !== "host") task.ContainerSpec.IpcMode = "shareable";

  const { container_name: name } = service;
  Object.assign(spec.Labels, labelsFor({ containerName: name }));
  for (const { Aliases } of task.Networks) if (name && Aliases && !Aliases.includes(name)) Aliases.push(name);
  if (service.network_mode === "host" || options.NoNetwork || options.NetworkOf) {
    // as with docker compose, ports are not published
    task.Networks = service.network_mode === "host" ? [{ Target: "host" }] : [];
    spec.EndpointSpec = { Mode: "", Ports: [] };
  }
}

function runOptionsOf(service: Service, joined: Map<string, string>, stack: string): RunOptions {
  const size = (text: string | undefined): number | undefined =>
    text === undefined ? undefined : parseSizeOrUnlimited(text) || undefined;
  const { entrypoint, blkio_config: blkio = {} } = service;
  const rates = (disks: typeof blkio.device_read_bps) =>
    disks?.map(({ path, rate }) => ({ Path: path, Rate: rate }));
  const options: RunOptions = {
    CpuShares: service.cpu_shares || undefined,
    CpusetCpus: service.cpuset,
    MemoryReservation: size(service.mem_reservation),
    MemorySwap: size(service.memswap_limit),
    MemorySwappiness: service.mem_swappiness,
    OomKillDisable: service.oom_kill_disable,
    BlkioWeight: blkio.weight,
    BlkioWeightDevice: blkio.weight_device?.map(({ path, weight }) => ({ Path: path, Weight: weight })),
    BlkioDeviceReadBps: rates(blkio.device_read_bps),
    BlkioDeviceWriteBps: rates(blkio.device_write_bps),
    BlkioDeviceReadIOps: rates(blkio.device_read_iops),
    BlkioDeviceWriteIOps: rates(blkio.device_write_iops),
    DeviceCgroupRules: service.device_cgroup_rules,
    Domainname: service.domainname,
    UtsMode: service.uts,
    CgroupnsMode: service.cgroup ?? service.cgroupns_mode,
    CgroupParent: service.cgroup_parent,
    UsernsMode: service.userns_mode === "host" ? "host" : undefined,
    Runtime: service.runtime === "runc" ? undefined : service.runtime,
    ClearEntrypoint: entrypoint?.length === 0,
    NoNetwork: service.network_mode === "none",
    ApiSocket: service.use_api_socket,
    NetworkOf: joined.get("network_mode"),
    PidOf: joined.get("pid"),
    IpcOf: joined.get("ipc"),
    Links: [
      ...aliases(service.links).map(([name, alias]) => `${clusterName(stack, name!)}:${alias}`),
      ...aliases(service.external_links).map((link) => link.join(":")),
    ],
    PostStart: service.post_start?.map(hookOf),
    PreStop: service.pre_stop?.map(hookOf),
  };
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : value || value === 0);
  return Object.fromEntries(Object.entries(options).filter(([, value]) => isSet(value)));
}

/** The links whose alias differs from the name, as [name, alias]. */
function aliases(links: string[] = []): string[][] {
  return links.map((link) => link.split(":")).filter(([name, alias = name]) => alias !== name);
}

function hookOf({ command, user, privileged, working_dir, environment = {} }: Hook): TaskHook {
  const Env = Object.entries(environment).flatMap(([name, value]) =>
    value === null ? [] : `${name}=${value}`,
  );
  return { Command: command, Env, User: user, WorkingDir: working_dir, Privileged: privileged };
}
