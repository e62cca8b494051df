import { statfsSync } from "node:fs";

const TMPFS = 0x01021994;

/** A warning for `docker info` if the data root does not survive a restart of the machine. */
export function dataRootWarnings(dataRoot: string): string[] {
  if (statfsSync(dataRoot).type !== TMPFS) return [];
  return [
    `WARNING: ${dataRoot} is on a tmpfs: images, containers and the cluster membership are lost when the machine restarts. Give creeld a --data-root on a disk`,
  ];
}
