import { mkdirSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";

const CACHE = "/var/cache/creel-test";
/** Debian's release with these packages, whatever the machine's own is. */
const RELEASE = "trixie";
const PACKAGES = ["docker-buildx", "docker-compose"];

/**
 * A configuration directory for the docker client, with the plugins buildx and compose from Debian. With buildx,
 * `docker build` uses BuildKit's API. They are cached and not installed, so that other tests run without them.
 */
export function dockerPlugins(): string {
  const packages = join(CACHE, `debian-${RELEASE}-docker-plugins`);
  unpackPackages(packages, RELEASE, PACKAGES);
  const config = join(CACHE, "docker-config");
  mkdirSync(config, { recursive: true });
  const link = join(config, "cli-plugins");
  rmSync(link, { force: true });
  symlinkSync(join(packages, "usr/libexec/docker/cli-plugins"), link);
  return config;
}
