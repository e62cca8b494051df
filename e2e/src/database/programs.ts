import { readFileSync } from "node:fs";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { asInstalled, unpacked } from "../../../tools/src/servers.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";
import { filesBelow, installedPostgres } from "./official-image.ts";

/** Debian's PostgreSQL with these further programs and modules, and the folder of its programs in an image. */
export function postgresFiles(
  more: string[] = [],
  modules: string[] = [],
): { files: ImageFile[]; bin: string } {
  const { bin, lib, share } = installedPostgres();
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
    ].map((name) => `${bin}/${name}`),
    ...["plpgsql", "dict_snowball", ...modules].map((name) => `${lib}/${name}.so`),
  ];
  const files: ImageFile[] = [
    ...withLibraries(...programs),
    ...filesBelow(share),
    { path: "usr/share/zoneinfo/UTC", content: readFileSync("/usr/share/zoneinfo/UTC") },
  ];
  return { files, bin: asInstalled(bin) };
}

/** Removes duplicate paths, which occur because programs share libraries. */
export function distinct(files: ImageFile[]): ImageFile[] {
  return [...new Map(files.map((file) => [file.path, file])).values()];
}

/** `programs:1`: PostgreSQL and nginx, from Debian's packages, on top of busybox. */
export function programsImage(): Promise<Buffer> {
  const postgres = postgresFiles();
  const files = distinct([
    ...busyboxFiles(),
    ...postgres.files,
    ...withLibraries(unpacked("/usr/sbin/nginx"), "/usr/bin/flock"),
    { path: "data/", mode: 0o777 },
    { path: "wal/", mode: 0o777 },
  ]);
  return buildImage({ tag: "programs:1", files, env: [`PATH=${postgres.bin}:/usr/sbin:/usr/bin:/bin`] });
}
