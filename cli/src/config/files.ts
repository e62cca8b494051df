import {
  existsSync,
  lchownSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { jsonOf } from "@creel/shared/text";

/** Docker's configuration folder. */
export function configDir(env: NodeJS.ProcessEnv = process.env): string {
  return env.DOCKER_CONFIG || join(homedir(), ".docker");
}

/** Docker's config.json. Fields that creel does not know are preserved. */
export interface ConfigFile {
  currentContext?: string;
  [key: string]: unknown;
}

export function readConfig(dir = configDir()): ConfigFile {
  return readJson<ConfigFile>(join(dir, "config.json"), {}) ?? {};
}

export function writeConfig(config: ConfigFile, dir = configDir()): void {
  writeAtomically(join(dir, "config.json"), `${JSON.stringify(config, undefined, "\t")}\n`, 0o600);
}

/** Reads a JSON file; undefined if it does not exist. A blank file stands for `ifBlank`, if that is given. */
export function readJson<T>(path: string, ifBlank?: T & object): T | undefined {
  if (!existsSync(path)) return undefined;
  return jsonOf(readFileSync(path), path, ifBlank) as T;
}

/** Replaces a file atomically. */
export function writeAtomically(path: string, data: string | Buffer, mode: number): void {
  makeDirectory(dirname(path));
  // Preserve a symlink by replacing its target.
  const file = existsSync(path) ? realpathSync(path) : path;
  const temporary = `${file}.${process.pid}`;
  writeFileSync(temporary, data, { mode });
  giveToSudoCaller(temporary);
  renameSync(temporary, file);
}

function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  if (dirname(path) !== path) makeDirectory(dirname(path));
  mkdirSync(path, { recursive: true, mode: 0o700 });
  giveToSudoCaller(path);
}

/** `sudo -E` keeps HOME. A root-owned file in the caller's ~/.docker would break docker and creel for the caller. */
function giveToSudoCaller(path: string): void {
  if (process.getuid?.() !== 0) return;
  const { uid, gid } = statSync(dirname(path));
  if (String(uid) === process.env.SUDO_UID) lchownSync(path, uid, gid);
}
