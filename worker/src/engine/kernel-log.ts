// The kernel's log says whose limit caused an OOM kill. Unlike the cgroup's counters, it outlasts the container.
import { closeSync, constants, openSync, readSync } from "node:fs";
import { unless } from "@creel/shared";

const MAX_RECORDS = 50_000;
const MAX_RECORD_BYTES = 8_192;
const KILL = /^[^;]*;oom-kill:constraint=\S*?,(?:global_oom|oom_memcg=([^,]*)),task_memcg=([^,]*),/;

/** The records of OOM kills, the oldest first. None if the log cannot be read, as in a container. */
export function readOomRecords(): string[] {
  const records: string[] = [];
  const buffer = Buffer.alloc(MAX_RECORD_BYTES);
  let fd: number | undefined;
  try {
    fd = openSync("/dev/kmsg", constants.O_RDONLY | constants.O_NONBLOCK);
    for (let i = 0; i < MAX_RECORDS; i++) {
      const record = nextRecord(fd, buffer);
      if (record === "") break;
      if (record !== undefined && KILL.test(record)) records.push(record);
    }
  } catch {
    // the end of the log is an error too: EAGAIN
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
  return records;
}

/** Undefined if the kernel has overwritten that record meanwhile. The next read then returns the oldest one that is left. */
function nextRecord(fd: number, buffer: Buffer): string | undefined {
  try {
    return buffer.toString("latin1", 0, readSync(fd, buffer));
  } catch (error) {
    return unless("EPIPE")(error);
  }
}

/** Whether the container's own limit caused its last OOM kill; undefined if the records do not say. */
export function wasAtLimit(records: string[], containerId: string): boolean | undefined {
  const kill = records
    .map((record) => KILL.exec(record))
    .findLast((each) => each?.[2]?.includes(containerId));
  return kill ? (kill[1] ?? "").includes(containerId) : undefined;
}
