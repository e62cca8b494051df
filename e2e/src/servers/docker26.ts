import { existsSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import { CACHE } from "../conformance/go.ts";

const RELEASE = "trixie";
const PACKAGES = [
  "docker.io=26.1.*",
  "containerd=1.7.*",
  "docker-buildx=0.13.*",
  "docker-compose=2.26.*",
  "tini",
];

/** dockerd 26.1 with containerd 1.7, unpacked into the cache folder; runc is the machine's. */
export interface Docker26 {
  dockerd: string;
  /** The PATH with which dockerd finds its containerd, shim and proxy. */
  path: string;
  /** The folder of the docker client's plugins buildx 0.13 and compose 2.26. */
  plugins: string;
}

/** Returns its paths. The first call downloads it with apt, without changing the machine's packages and lists. */
export function docker26(log: (line: string) => void): Docker26 {
  const dir = join(CACHE, "docker-26.1");
  if (!existsSync(dir)) log(`downloading docker 26.1 from Debian ${RELEASE} into ${dir}, once`);
  unpackPackages(dir, RELEASE, PACKAGES);
  const programs = [join(dir, "usr/sbin"), join(dir, "usr/bin")];
  return {
    dockerd: join(dir, "usr/sbin/dockerd"),
    path: [...programs, process.env.PATH ?? "", "/usr/sbin", "/sbin"].join(":"),
    plugins: join(dir, "usr/libexec/docker/cli-plugins"),
  };
}
