import { binarySize } from "../text/amounts.ts";

/** Why the kernel killed a process of a task with a memory limit. `atLimit` is undefined if that is not known. */
export function oomReason(limit: number, atLimit: boolean | undefined): string {
  const named = `its memory limit of ${binarySize(limit)}`;
  if (atLimit === undefined) return `it reached ${named}, or the node was short of memory`;
  return atLimit ? `it reached ${named}` : `the node was short of memory before it reached ${named}`;
}
