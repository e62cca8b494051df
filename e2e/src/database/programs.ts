import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { busyboxFiles, withLibraries } from "../images.ts";

/** This machine's PostgreSQL with these further programs and modules, and the folder of its programs. */
export function postgresFiles(
  more: string[] = [],
  modules: string[] = [],
): { files: ImageFile[]; bin: string } {
  const version = readdirSync("/usr/lib/postgresql").sort().at(-1)!;
  const [home, share] = [`/usr/lib/postgresql/${version}`, `/usr/share/postgresql/${version}`];
  const programs = [
    ...[
      "postgres",
      "initdb",
      "psql",
      "pg_isready",
      "pgbench",
      "pg_basebackup",
      "pg_dump",
      "pg_ctl",
      ...more,
    ].map((name) => `${home}/bin/${name}`),
    ...["plpgsql", "dict_snowball", ...modules].map((name) => `${home}/lib/${name}.so`),
  ];
  const data = readdirSync(share, { recursive: true, encoding: "utf8" })
    .filter((path) => !/^(man|extension\/(?!plpgsql))/.test(path))
    .map((path) => join(share, path))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile());
  const files: ImageFile[] = [
    ...withLibraries(...programs),
    ...[...data, "/usr/share/zoneinfo/UTC"].map((path) => ({
      path: path.slice(1),
      content: readFileSync(path),
    })),
  ];
  return { files, bin: `${home}/bin` };
}

/** Each path once, as programs share libraries. */
export function distinct(files: ImageFile[]): ImageFile[] {
  return [...new Map(files.map((file) => [file.path, file])).values()];
}

/** `programs:1`: this machine's PostgreSQL and nginx, from Debian's packages, on top of busybox. */
export function programsImage(): Promise<Buffer> {
  const postgres = postgresFiles();
  const files = distinct([
    ...busyboxFiles(),
    ...postgres.files,
    ...withLibraries("/usr/sbin/nginx", "/usr/bin/flock"),
    { path: "data/", mode: 0o777 },
    { path: "wal/", mode: 0o777 },
  ]);
  return buildImage({ tag: "programs:1", files, env: [`PATH=${postgres.bin}:/usr/sbin:/usr/bin:/bin`] });
}
