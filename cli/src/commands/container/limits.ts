import type { Command } from "commander";
import {
  parseCpus,
  parseInteger,
  parseSize,
  parseSizeOrUnlimited,
  parseWholeNumber,
} from "../../options/values.ts";

/** The limits that `run` sets and `update` changes. */
export interface LimitOptions {
  blkioWeight?: number;
  cpuPeriod?: number;
  cpuQuota?: number;
  cpuRtPeriod?: number;
  cpuRtRuntime?: number;
  cpuShares?: number;
  /** In nano-CPUs: `--cpus 1.5` gives 1.5e9. */
  cpus?: number;
  cpusetCpus?: string;
  cpusetMems?: string;
  memory?: number;
  memoryReservation?: number;
  memorySwap?: number;
  pidsLimit?: number;
}

/** Adds the options of {@link LimitOptions}. */
export function limitOptions(command: Command): Command {
  return command
    .option("--blkio-weight <n>", "block I/O weight, 10 to 1000", parseWholeNumber)
    .option("--cpu-period <µs>", "CPU CFS period", parseWholeNumber)
    .option("--cpu-quota <µs>", "CPU CFS quota; -1 for unlimited", parseInteger)
    .option("--cpu-rt-period <µs>", "not supported", parseWholeNumber)
    .option("--cpu-rt-runtime <µs>", "not supported", parseWholeNumber)
    .option("-c, --cpu-shares <n>", "CPU shares (relative weight)", parseWholeNumber)
    .option("--cpus <cores>", "CPU limit, such as 1.5", parseCpus)
    .option("--cpuset-cpus <cpus>", "allowed CPUs, such as 0-3,5")
    .option("--cpuset-mems <nodes>", "allowed NUMA memory nodes, such as 0-1")
    .option("-m, --memory <bytes>", "memory limit", parseSize)
    .option("--memory-reservation <bytes>", "soft memory limit, enforced under memory pressure", parseSize)
    .option(
      "--memory-swap <bytes>",
      "limit for memory plus swap; -1 for unlimited swap",
      parseSizeOrUnlimited,
    )
    .option("--pids-limit <n>", "maximum number of processes; -1 for unlimited", parseInteger);
}

/** The limits in the API's format. */
export const limitsOf = (o: LimitOptions) => ({
  BlkioWeight: o.blkioWeight,
  CpuPeriod: o.cpuPeriod,
  CpuQuota: o.cpuQuota,
  CpuRealtimePeriod: o.cpuRtPeriod,
  CpuRealtimeRuntime: o.cpuRtRuntime,
  CpuShares: o.cpuShares,
  NanoCpus: o.cpus,
  CpusetCpus: o.cpusetCpus,
  CpusetMems: o.cpusetMems,
  Memory: o.memory,
  MemoryReservation: o.memoryReservation,
  MemorySwap: o.memorySwap,
  PidsLimit: o.pidsLimit,
});
