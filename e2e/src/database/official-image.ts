import { readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { asInstalled, unpacked } from "../../../tools/src/servers.ts";
import { program } from "../clients/cli.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";
import { condaPackages } from "../servers/storage-servers.ts";

const PROGRAMS =
  "postgres initdb psql pg_isready pgbench pg_basebackup pg_receivewal pg_controldata pg_ctl pg_dump pg_dumpall pg_restore".split(
    " ",
  );
const APPLETS = "sh cat chmod chown cp echo grep id ls mkdir rm sed sleep tail test".split(" ");

/** Where a release of PostgreSQL is on this machine. */
export interface Installation {
  bin: string;
  lib: string;
  share: string;
  /** The symbolic links that it needs. */
  links?: ImageFile[];
}

/** Debian's PostgreSQL. */
export function installedPostgres(): Installation {
  const version = readdirSync(unpacked("/usr/lib/postgresql")).sort().at(-1);
  const home = unpacked(`/usr/lib/postgresql/${version}`);
  return { bin: `${home}/bin`, lib: `${home}/lib`, share: unpacked(`/usr/share/postgresql/${version}`) };
}

/** A major version from conda-forge. */
export function condaPostgres(major: number): Installation {
  const prefix = condaPackages(`postgresql=${major}`);
  // its programs look for their files at the original install path, from before the folder was renamed
  const first = dirname(program(join(prefix, "bin/pg_config"), ["--sharedir"]).stdout.trim());
  const links = [{ path: first.slice(1), link: prefix }];
  return { bin: join(prefix, "bin"), lib: join(prefix, "lib"), share: join(prefix, "share"), links };
}

/** The files of an installation's folder `share` that a server needs. */
export function filesBelow(share: string): ImageFile[] {
  return readdirSync(share, { recursive: true, encoding: "utf8" })
    .filter((path) => !/^(man|extension\/(?!plpgsql))/.test(path))
    .map((path) => join(share, path))
    .filter((path) => statSync(path, { throwIfNoEntry: false })?.isFile())
    .map((path) => ({ path: asInstalled(path).slice(1), content: readFileSync(path) }));
}

/**
 * An image that mimics the official one: its variables, user, entry point, stop signal and pg_hba.conf. It creates
 * the table `rows`.
 */
export function officialImage(
  tag = "postgres:test",
  { bin, lib, share, links = [] }: Installation = installedPostgres(),
  dataDirectory = "/var/lib/postgresql/data",
): Promise<Buffer> {
  const text = (path: string, content: string): ImageFile => ({ path, content: Buffer.from(content) });
  const files: ImageFile[] = [
    ...busyboxFiles(APPLETS).filter(({ path }) => !/^etc\/./.test(path)),
    text("etc/passwd", "root:x:0:0::/root:/bin/sh\npostgres:x:999:999::/var/lib/postgresql:/bin/sh\n"),
    text("etc/group", "root:x:0:\npostgres:x:999:\n"),
    ...withLibraries(
      ...PROGRAMS.map((name) => join(bin, name)),
      ...["plpgsql", "dict_snowball"].map((name) => join(lib, `${name}.so`)),
      "/usr/bin/setpriv",
    ),
    ...filesBelow(share),
    ...links,
    { path: "usr/share/zoneinfo/UTC", content: readFileSync("/usr/share/zoneinfo/UTC") },
    {
      path: "usr/local/bin/docker-entrypoint.sh",
      content: readFileSync(join(import.meta.dirname, "docker-entrypoint.sh")),
      mode: 0o755,
    },
    { path: "var/lib/postgresql/", mode: 0o1777 },
    { path: "var/lib/postgresql/data/", mode: 0o1777 },
    { path: "var/run/postgresql/", mode: 0o1777 },
  ];
  return buildImage({
    ...{ tag, files },
    entrypoint: ["docker-entrypoint.sh"],
    cmd: ["postgres"],
    env: [`PATH=${asInstalled(bin)}:/usr/local/bin:/usr/bin:/bin`, `PGDATA=${dataDirectory}`],
    stopSignal: "SIGINT",
  });
}
