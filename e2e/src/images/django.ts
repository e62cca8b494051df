// Stand-ins for the images that deploy/examples/notes would pull, made of this machine's Python, PostgreSQL and Redis.
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { redisFiles } from "../apps/storefront.ts";
import { installed } from "../clients/clients.ts";
import { officialImage } from "../database/official-image.ts";
import { distinct } from "../database/programs.ts";
import { busyboxFiles } from "./images.ts";
import { filesIn, python, pythonFiles } from "./python.ts";

const PROJECT = join(root, "deploy/examples/notes");

const script = (path: string, text: string): ImageFile => ({ path, content: Buffer.from(text), mode: 0o755 });

/** Copies the project into a folder. */
export function copyDjango(to: string): void {
  cpSync(PROJECT, to, { recursive: true });
}

/** python:3.11-slim, which has the project's requirements already; postgres:15; redis:7. */
export async function djangoImages(): Promise<Buffer[]> {
  return await Promise.all([
    pythonImage(),
    officialImage("postgres:15"),
    buildImage({
      tag: "redis:7",
      files: [...busyboxFiles(), ...redisFiles()],
      cmd: ["redis-server", "--protected-mode", "no", "--save", ""],
    }),
  ]);
}

function pythonImage(): Promise<Buffer> {
  const packages = installed("django-requirements", (folder) =>
    python(
      "-m",
      "pip",
      "install",
      "--quiet",
      "--target",
      folder,
      "pip",
      "-r",
      join(PROJECT, "requirements.txt"),
    ),
  );
  const files = [
    // the real image has no wget
    ...busyboxFiles().filter(({ path }) => path !== "bin/wget"),
    ...pythonFiles(),
    ...filesIn(packages, "packages", /\/locale\/(?!en\/|__)|^django\/contrib\/(admin|gis)\//),
    {
      path: "usr/share/zoneinfo/America/Chicago",
      content: readFileSync("/usr/share/zoneinfo/America/Chicago"),
    },
    script("usr/bin/pip", '#!/bin/sh\nexec python -m pip "$@" --no-index --break-system-packages\n'),
  ];
  return buildImage({
    tag: "python:3.11-slim",
    files: distinct(files),
    env: ["PATH=/usr/bin:/bin:/packages/bin", "PYTHONPATH=/packages"],
  });
}
