// Stand-ins for the images that deploy/examples/notes would pull, made of this machine's Python, PostgreSQL and Redis.
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../tools/src/image.ts";
import { root } from "../../tools/src/root.ts";
import { installed } from "./clients.ts";
import { distinct, postgresFiles } from "./database/programs.ts";
import { busyboxFiles } from "./images.ts";
import { filesIn, python, pythonFiles } from "./python.ts";
import { redisFiles } from "./storefront.ts";

const PROJECT = join(root, "deploy/examples/notes");

/** As the image's own does: it makes the database on an empty volume, and then serves with passwords. */
const POSTGRES = `#!/bin/sh
set -e
data=/var/lib/postgresql/data
if [ "$(id -u)" = 0 ]; then
  chown app $data && busybox chmod 700 $data
  exec busybox su -m app -c /entrypoint
fi
if [ ! -e $data/PG_VERSION ]; then
  echo "$POSTGRES_PASSWORD" > /tmp/password
  initdb -D $data --no-sync -U "$POSTGRES_USER" --pwfile /tmp/password -A scram-sha-256
  echo "host all all all scram-sha-256" >> $data/pg_hba.conf
  echo "CREATE DATABASE $POSTGRES_DB" | postgres --single -F -D $data postgres
fi
exec postgres -D $data -h '*' -k /tmp
`;

const script = (path: string, text: string): ImageFile => ({ path, content: Buffer.from(text), mode: 0o755 });

/** Copies the project into a folder. */
export function copyDjango(to: string): void {
  cpSync(PROJECT, to, { recursive: true });
}

/** python:3.11-slim, which has the project's requirements already; postgres:15; redis:7. */
export async function djangoImages(): Promise<Buffer[]> {
  const { files, bin } = postgresFiles();
  return await Promise.all([
    pythonImage(),
    buildImage({
      tag: "postgres:15",
      files: distinct([
        ...busyboxFiles(),
        ...files,
        { path: "var/lib/postgresql/data/" },
        script("entrypoint", POSTGRES),
      ]),
      env: [`PATH=${bin}:/bin`],
      cmd: ["/entrypoint"],
    }),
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
