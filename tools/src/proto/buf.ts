import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { createRequire } from "node:module";

/** The package's launcher is a script for Node, so it needs neither an install script nor a shell. */
const LAUNCHER = createRequire(import.meta.url).resolve("@bufbuild/buf/bin/buf");

/** Runs buf on the .proto files in `folder`, and leaves the exit code to the caller. */
export function spawnBuf(folder: string, args: string[]): SpawnSyncReturns<Buffer> {
  const result = spawnSync(process.execPath, [LAUNCHER, ...args], { cwd: folder, maxBuffer: 64 << 20 });
  if (result.error) throw result.error;
  return result;
}

/** Runs buf on the .proto files in `folder` and returns its output. Throws if it fails. */
export function buf(folder: string, args: string[]): Buffer {
  const { status, stdout, stderr } = spawnBuf(folder, args);
  if (status !== 0) throw new Error(`buf ${args[0]} failed:\n${stderr}`);
  return stdout;
}
