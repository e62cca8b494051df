import { existsSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import type { HostPaths } from "@creel/worker";
import type { DaemonConfig } from "./config.ts";

const UNIX = "unix://";

/** The node-specific paths that task specs can refer to. */
export function hostPaths({ hosts, execRoot }: DaemonConfig): HostPaths {
  const unixSocket = hosts.find((host) => host.startsWith(UNIX))?.slice(UNIX.length);
  const systemdSocket = hosts.some((host) => host.startsWith("fd://"))
    ? join(execRoot, "creel.sock")
    : undefined;
  return {
    apiSocket: systemdSocket ?? (unixSocket && resolve(unixSocket)),
    isDisk: (path) => existsSync(path) && statSync(path).isBlockDevice(),
  };
}
