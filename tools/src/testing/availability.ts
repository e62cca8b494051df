// Whether this machine has what a stage needs.
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { rootPath } from "../setup/sudo.mjs";
import { SERVERS, TOOL_FILES } from "./packages.ts";
import { fileListOf } from "./programs.ts";
import type { Stage } from "./stage.ts";

/** Whether a server is unpacked, or a tool is installed. */
export function isAvailable(name: string): boolean {
  const server = (SERVERS as Record<string, string[]>)[name];
  if (server) return existsSync(fileListOf(server));
  return rootPath()
    .split(":")
    .some((dir) => existsSync(resolve(dir, TOOL_FILES[name] ?? name)));
}

/** Why a stage is skipped on a machine that cannot run containers; undefined if it runs. */
export function skipReason(stage: Stage, noContainers: string): string | undefined {
  if (stage.root) return noContainers;
  const missing = stage.needs?.filter((name) => !isAvailable(name)) ?? [];
  return missing.length > 0 ? `setup could not install ${missing.join(", ")}` : undefined;
}
