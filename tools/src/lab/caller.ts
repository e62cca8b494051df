// A lab needs root, but belongs to the user who asked for it.
import { spawnSync } from "node:child_process";
import { chownSync, mkdirSync } from "node:fs";
import { dirname } from "node:path";
import { asRoot } from "../setup/sudo.mjs";

export interface Owner {
  uid: number;
  gid: number;
}

/** The user who ran sudo, if any. */
export function sudoCaller(): Owner | undefined {
  const [uid, gid] = [Number(process.env.SUDO_UID), Number(process.env.SUDO_GID)];
  return uid > 0 ? { uid, gid } : undefined;
}

/** Creates a directory that only `owner` and root can enter. An existing one stays as it is. */
export function makePrivateDirectory(path: string, { uid, gid }: Owner): void {
  mkdirSync(dirname(path), { recursive: true });
  if (mkdirSync(path, { recursive: true, mode: 0o700 }) !== undefined) chownSync(path, uid, gid);
}

/** Runs this program again through sudo, and exits with its exit code. */
export function rerunAsRoot(): never {
  console.error("A lab needs root for its namespaces, so this uses sudo.");
  const [program, ...args] = asRoot(process.argv);
  // Root must not write to the caller's cache.
  const env = { ...process.env, NODE_COMPILE_CACHE: undefined };
  const { status, error } = spawnSync(program, args, { stdio: "inherit", env });
  if (error) throw new Error("sudo is not installed: run this as root");
  process.exit(status ?? 1);
}
