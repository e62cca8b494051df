/** The limits that `run` sets and `update` changes. */
export interface LimitOptions {
  blkioWeight?: number;
  cpuPeriod?: number;
  cpuQuota?: number;
  cpuRtPeriod?: number;
  cpuRtRuntime?: number;
  cpuShares?: number;
  cpus?: number;
  cpusetCpus?: string;
  cpusetMems?: string;
  memory?: number;
  memoryReservation?: number;
  memorySwap?: number;
  pidsLimit?: number;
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
