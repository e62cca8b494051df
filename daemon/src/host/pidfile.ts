import { mkdirSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { CreelError } from "@creel/shared";

/** Writes this process's id; throws while the daemon in the file is running. Returns a function that removes the file. */
export function writePidfile(path: string): () => void {
  const running = runningDaemon(path);
  if (running !== undefined && running !== process.pid) {
    throw new CreelError("conflict", {
      message: `process with PID ${running} is still running (${path}): stop it first, or give another --pidfile, --data-root and --exec-root`,
    });
  }
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `${process.pid}\n`);
  return () => {
    try {
      if (readFileSync(path, "utf8").trim() === String(process.pid)) unlinkSync(path);
    } catch {
      // the file does not exist any more
    }
  };
}

/** The process id of the creeld that has written the pidfile, if it is running. */
export function runningDaemon(path: string): number | undefined {
  return livePid(path, /daemon\/src\/main\.ts|creeld\/main\.mjs/);
}

/** The process in a pidfile, if it is running and its command line matches `program`. */
export function livePid(path: string, program: RegExp): number | undefined {
  let pid: number;
  try {
    pid = Number.parseInt(readFileSync(path, "utf8"), 10);
  } catch {
    // no process has written the file
    return undefined;
  }
  return isProgram(pid, program) ? pid : undefined;
}

/** Whether the process is running, and its command line matches `program`. */
export function isProgram(pid: number, program: RegExp): boolean {
  if (!Number.isSafeInteger(pid) || pid <= 0) return false;
  try {
    return program.test(readFileSync(`/proc/${pid}/cmdline`, "utf8"));
  } catch {
    // the process has exited
    return false;
  }
}
