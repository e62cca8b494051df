/** Container resources for builds, backups and verification: tasks get the CPU first, and the OOM killer takes these before any task. */
export const BACKGROUND_RESOURCES = { cpuShares: 128, oomScoreAdj: 1000, oomKillDisable: false } as const;
