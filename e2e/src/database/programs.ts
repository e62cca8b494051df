import { readdirSync, readFileSync } from "node:fs";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { busyboxFiles, withLibraries } from "../images.ts";
import { filesBelow } from "./official-image.ts";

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
  const files: ImageFile[] = [
    ...withLibraries(...programs),
    ...filesBelow(share),
    { path: "usr/share/zoneinfo/UTC", content: readFileSync("/usr/share/zoneinfo/UTC") },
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
