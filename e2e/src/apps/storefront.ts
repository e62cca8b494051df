import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";

/** The response of e2e/stacks/storefront on port 8080 at /cgi-bin/hit, once its migration has run. */
export const STOREFRONT_ANSWER = /^v1 hello currency=EUR schema=v1 hits=\d+ on /;

/** Copies the project to a new folder. */
export function copyStorefront(to: string): void {
  cpSync(join(root, "e2e/stacks/storefront"), to, { recursive: true });
}

/** The image that the project would pull from a registry: busybox and Redis. */
export function storefrontBase(): Promise<Buffer> {
  const applets = execFileSync("busybox", ["--list"], { encoding: "utf8" }).trim().split("\n");
  return buildImage({
    tag: "shop-base:1",
    files: [...busyboxFiles(applets.filter((name) => name !== "busybox")), ...redisFiles()],
    cmd: ["/bin/sh"],
  });
}

/** This machine's Redis and its client. */
export function redisFiles(): ImageFile[] {
  return [
    // Debian's redis-tools has the server under this name.
    ...withLibraries("/usr/bin/redis-cli", "/usr/bin/redis-check-rdb"),
    { path: "usr/bin/redis-server", link: "redis-check-rdb" },
  ];
}
