import { CreelError, invalid } from "@creel/shared";
import type { Shown } from "@creel/shared/api/common";
import type {
  DeviceSchema,
  HealthcheckSchema,
  ResourcesSchema,
  UlimitSchema,
} from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";
import type { Device, Healthcheck, Resources, Ulimit } from "@creel/shared/gen/engine/v1/container.ts";

/** Converts a device of `HostConfig.Devices`. */
export function toDevice(device: Static<typeof DeviceSchema>): Device {
  return {
    hostPath: device.PathOnHost,
    containerPath: device.PathInContainer || device.PathOnHost,
    permissions: device.CgroupPermissions || "rwm",
  };
}

/** Converts a device to `HostConfig.Devices`. */
export function fromDevice({ hostPath, containerPath, permissions }: Device) {
  return { PathOnHost: hostPath, PathInContainer: containerPath, CgroupPermissions: permissions };
}

/** Converts Docker's `Resources`. */
export function toResources(from: Static<typeof ResourcesSchema>): Resources {
  for (const [limit, name] of [
    [from.IOMaximumBandwidth, "bandwidth"],
    [from.IOMaximumIOps, "IOPs"],
  ]) {
    if (!limit) continue;
    throw invalid(`invalid option: QoS maximum ${name} configuration is not supported on linux`);
  }
  if (from.CpuRealtimePeriod || from.CpuRealtimeRuntime) {
    throw new CreelError("unsupported", {
      message: "CPU real-time scheduling is not supported: no real-time budget is set aside for containers",
    });
  }
  const rates = (list: typeof from.BlkioDeviceReadBps) =>
    (list ?? []).map(({ Path: path, Rate: value }) => ({ path, value }));
  return {
    nanoCpus: from.NanoCpus ?? 0,
    cpuShares: from.CpuShares ?? 0,
    cpuQuota: from.CpuQuota ?? 0,
    cpuPeriod: from.CpuPeriod ?? 0,
    cpusetCpus: from.CpusetCpus ?? "",
    cpusetMems: from.CpusetMems ?? "",
    memory: from.Memory ?? 0,
    memoryReservation: from.MemoryReservation ?? 0,
    memorySwap: from.MemorySwap ?? 0,
    pidsLimit: from.PidsLimit ?? 0,
    blkioWeight: from.BlkioWeight ?? 0,
    oomKillDisable: from.OomKillDisable ?? false,
    oomScoreAdj: 0,
    memorySwappiness: from.MemorySwappiness === -1 ? undefined : (from.MemorySwappiness ?? undefined),
    blkioWeightDevices: (from.BlkioWeightDevice ?? []).map(({ Path: path, Weight: value }) => ({
      path,
      value,
    })),
    blkioReadBps: rates(from.BlkioDeviceReadBps),
    blkioWriteBps: rates(from.BlkioDeviceWriteBps),
    blkioReadIops: rates(from.BlkioDeviceReadIOps),
    blkioWriteIops: rates(from.BlkioDeviceWriteIOps),
    ulimits: (from.Ulimits ?? []).map(toUlimit),
    deviceCgroupRules: from.DeviceCgroupRules ?? [],
  };
}

/** Warnings about limits that have no effect with cgroup v2. */
export function limitWarnings(from: Static<typeof ResourcesSchema>): string[] {
  return (from.KernelMemory ?? 0) > 0 || (from.KernelMemoryTCP ?? 0) > 0
    ? ["Your kernel does not support kernel memory limit capabilities. Limitation discarded."]
    : [];
}

/** Converts a ulimit. */
export function toUlimit(limit: Static<typeof UlimitSchema>): Ulimit {
  return { name: limit.Name, soft: limit.Soft ?? 0, hard: limit.Hard ?? limit.Soft ?? 0 };
}

/** A ulimit in Docker's format. */
export function fromUlimit({ name, soft, hard }: Ulimit) {
  return { Name: name, Soft: soft, Hard: hard };
}

/** Converts Docker's health check. */
export function toHealthcheck(
  from: Static<typeof HealthcheckSchema> | null | undefined,
): Healthcheck | undefined {
  if (!from) return undefined;
  return {
    test: from.Test ?? [],
    intervalNanos: from.Interval ?? 0,
    timeoutNanos: from.Timeout ?? 0,
    startPeriodNanos: from.StartPeriod ?? 0,
    startIntervalNanos: from.StartInterval ?? 0,
    retries: from.Retries ?? 0,
  };
}

/** A health check in Docker's format, which omits fields at their defaults. */
export function fromHealthcheck(
  check: Healthcheck | undefined,
): Shown<Static<typeof HealthcheckSchema>> | undefined {
  if (!check) return undefined;
  return {
    Test: check.test.length > 0 ? check.test : undefined,
    Interval: check.intervalNanos || undefined,
    Timeout: check.timeoutNanos || undefined,
    StartPeriod: check.startPeriodNanos || undefined,
    StartInterval: check.startIntervalNanos || undefined,
    Retries: check.retries || undefined,
  };
}
