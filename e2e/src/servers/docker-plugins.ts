import { randomUUID } from "node:crypto";
import { mkdirSync, renameSync, symlinkSync } from "node:fs";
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
  // Replaced atomically, because the tests of other stages use it meanwhile.
  const link = join(config, `cli-plugins.${randomUUID()}`);
  symlinkSync(join(packages, "usr/libexec/docker/cli-plugins"), link);
  renameSync(link, join(config, "cli-plugins"));
  return config;
}
