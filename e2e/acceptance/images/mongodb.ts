import { execFileSync } from "node:child_process";
import { join, normalize } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { installed } from "../../src/clients/clients.ts";
import { distinct } from "../../src/database/programs.ts";
import { busyboxFiles, withLibraries } from "../../src/images/images.ts";

/** Later packages have no shell, which health checks need. */
const VERSION = "5.3.2";

/** A stand-in for `mongo`, from conda-forge. Needs micromamba. */
export function mongodbImage(): Promise<Buffer> {
  const conda = installed(`mongodb-${VERSION}`, (folder) => {
    execFileSync("micromamba", [
      "create",
      "-qy",
      "-p",
      join(folder, "env"),
      "-c",
      "conda-forge",
      `mongodb=${VERSION}`,
    ]);
  });
  const bin = join(conda, "env/bin");
  const programs = withLibraries(join(bin, "mongod"), join(bin, "mongo"));
  return buildImage({
    tag: "mongo:latest",
    files: distinct([
      ...busyboxFiles(),
      ...programs.map((file) => ({ ...file, path: normalize(file.path) })),
      { path: "data/db/" },
    ]),
    cmd: ["mongod", "--bind_ip_all"],
    env: [`PATH=${bin}:/bin`],
    volumes: ["/data/db"],
    exposedPorts: ["27017/tcp"],
  });
}
