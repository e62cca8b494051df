import { buildImage } from "../../../tools/src/image.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script } from "./debian.ts";

// The official image is compiled with protected mode off.
const ENTRYPOINT = `
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"
chown -R redis .
exec gosu redis "$@" --protected-mode no`;

/** A stand-in for `redis:7` or `redis:8`. */
export function redisImage(major: 7 | 8): Promise<Buffer> {
  const user = { name: "redis", id: 999, home: "/home/redis" };
  return buildImage({
    tag: `redis:${major}`,
    files: distinct([
      ...debianFiles(major === 7 ? "bookworm" : "trixie", ["redis-server", "redis-tools"], [user]),
      script("usr/local/bin/docker-entrypoint.sh", ENTRYPOINT),
      { path: "data/", owner: user.id },
    ]),
    entrypoint: ["docker-entrypoint.sh"],
    cmd: ["redis-server"],
    workingDir: "/data",
    volumes: ["/data"],
    exposedPorts: ["6379/tcp"],
  });
}
