import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import { installed } from "../clients/clients.ts";
import { withLibraries } from "./images.ts";

const VERSION = "3.7.1";

/** The image `traefik:3`, with the program from conda-forge. */
export function traefikImage(): Promise<Buffer> {
  const conda = installed(`traefik-${VERSION}`, (folder) => {
    const options = ["-qy", "--no-deps", "-p", join(folder, "env"), "-c", "conda-forge"];
    execFileSync("micromamba", ["create", ...options, `traefik=${VERSION}`]);
  });
  const program = { path: "traefik", content: readFileSync(join(conda, "env/bin/traefik")), mode: 0o755 };
  // it needs the dynamic loader, although ldd lists nothing
  const files = [program, ...withLibraries("/bin/true")];
  return buildImage({ tag: "traefik:3", files, entrypoint: ["/traefik"] });
}
