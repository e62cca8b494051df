import { execFileSync } from "node:child_process";
import { closeSync, mkdirSync, openSync } from "node:fs";
import { dirname } from "node:path";

/** Waits for an exclusive lock, which is held until it is disposed of or this process exits. */
export function lockFile(path: string): Disposable {
  mkdirSync(dirname(path), { recursive: true });
  const file = openSync(path, "w");
  // The lock belongs to the open file, so it outlasts flock.
  execFileSync("flock", ["3"], { stdio: ["ignore", "ignore", "inherit", file] });
  return { [Symbol.dispose]: () => closeSync(file) };
}
