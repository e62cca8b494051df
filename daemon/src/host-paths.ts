import { existsSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import type { HostPaths } from "@creel/worker";
import type { DaemonConfig } from "./config.ts";

const UNIX = "unix://";

/** The paths of this node that tasks can ask for. */
export function hostPaths({ hosts, execRoot }: DaemonConfig): HostPaths {
  const own = hosts.find((host) => host.startsWith(UNIX))?.slice(UNIX.length);
  const ofSystemd = hosts.some((host) => host.startsWith("fd://")) ? join(execRoot, "creel.sock") : undefined;
  return {
    apiSocket: ofSystemd ?? (own && resolve(own)),
    isDisk: (path) => existsSync(path) && statSync(path).isBlockDevice(),
  };
}
