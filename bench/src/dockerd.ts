import { existsSync, mkdirSync, rmSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { unpackPackages } from "../../tools/src/debian-packages.ts";
import { removeCgroups } from "../../tools/src/lab/cgroups.ts";
import { MEMORY_DIR } from "../../tools/src/lab/lab.ts";
import { Rest } from "../../tools/src/rest.ts";
import type { Cleanup } from "./cleanup.ts";
import { type PeerHost, PeerNetwork, tail } from "./host.ts";
import { CACHE, find } from "./peers.ts";

const READY_MS = 60_000;

/** dockerd and containerd on a host of their own, with data on the same disk as Creel's. */
export interface Dockerd {
  /** With its version, such as `dockerd 28.5.2`. */
  name: string;
  socket: string;
  rest: Rest;
  host: PeerHost;
}

/** The path of dockerd, and the PATH with its containerd and runc. */
export interface DockerPrograms {
  dockerd: string;
  path: string;
}

/** The installed version. */
const installed = (): DockerPrograms => ({ dockerd: find("dockerd")!, path: process.env.PATH ?? "" });

/** Debian's newest dockerd and containerd, downloaded once. runc is the machine's, because Debian unstable's needs a newer libc. */
export function newestDocker(log: (line: string) => void): DockerPrograms {
  const dir = join(CACHE, "docker-sid");
  if (!existsSync(dir)) log(`downloading dockerd from Debian unstable into ${dir}, once`);
  unpackPackages(dir, "sid", ["docker.io", "containerd"]);
  return {
    dockerd: join(dir, "usr/sbin/dockerd"),
    path: [join(dir, "usr/sbin"), join(dir, "usr/bin"), process.env.PATH ?? "", "/usr/sbin", "/sbin"].join(
      ":",
    ),
  };
}

/** Starts dockerd in `dir`, with its exec root in memory like the lab's; resolves when it answers. */
export async function startDockerd(
  dir: string,
  cleanup: Cleanup,
  { dockerd, path } = installed(),
  network = new PeerNetwork(cleanup),
): Promise<Dockerd> {
  mkdirSync(dir, { recursive: true });
  const at = (name: string) => join(dir, name);
  const socket = at("d.sock");
  const log = at("dockerd.log");
  const cgroup = `creel-bench-${network.name}-${basename(dir)}`;
  // These run in reverse order: the host ends first, then its cgroups and files are removed.
  cleanup.add(`files in ${dir}`, () => rmSync(dir, { recursive: true, force: true, maxRetries: 5 }));
  cleanup.add(`cgroup ${cgroup}`, () => removeCgroups(cgroup));
  const execRoot = join(MEMORY_DIR, cgroup);
  cleanup.add(`files in ${execRoot}`, () =>
    rmSync(execRoot, { recursive: true, force: true, maxRetries: 5 }),
  );
  const crun = find("crun");
  const command = [
    ["/usr/bin/env", `PATH=${path}`, dockerd],
    ["--data-root", at("data"), "--exec-root", execRoot, "--pidfile", at("pid")],
    ["--host", `unix://${socket}`, "--cgroup-parent", `/${cgroup}`, "--log-level", "warn"],
    crun === undefined ? [] : ["--add-runtime", `crun=${crun}`],
  ].flat();
  const host = network.host(command, log);
  const rest = new Rest(socket);
  const until = Date.now() + READY_MS;
  for (;;) {
    const error = await rest.call("GET", "/_ping", undefined, 2000).then(
      () => undefined,
      (e: Error) => e,
    );
    if (error === undefined) {
      const { Version } = await rest.get<{ Version: string }>("/version");
      return { name: `dockerd ${Version.replace(/\+.*/, "")}`, socket, rest, host };
    }
    if (Date.now() > until) throw new Error(`dockerd does not answer; the end of its log:\n${tail(log)}`);
    await delay(50);
  }
}
