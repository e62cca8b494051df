// The example in deploy/examples/patroni, and clients that record which primary they reach at its address.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { CACHE } from "../conformance/go.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";
import { distinct, postgresFiles } from "./programs.ts";

const EXAMPLE = join(root, "deploy/examples/patroni");
const UNPACKED = join(CACHE, "debian-bookworm-patroni");
const MODULES =
  "etcd dnspython yaml psutil psycopg2 urllib3 dateutil six click prettytable wcwidth cdiff colorama";
const PACKAGES = [
  ...["patroni", "etcd-server", "etcd-client"],
  ...MODULES.split(" ").map((name) => `python3-${name}`),
];
/** `_yaml` needs a library that the machine may lack, and PyYAML works without it. */
const LEFT_OUT = /\/(test|config-[^/]+|lib2to3|ensurepip|idlelib)\/|\/_yaml\./;
const APPLETS = ["sh", "cat", "cut", "grep", "hostname", "sleep"];

/** The example's files. Its Dockerfile would need the internet, so `patroniImage` has the same packages. */
export function exampleFiles(): Record<string, string> {
  const files = readdirSync(EXAMPLE).map((name) => [name, readFileSync(join(EXAMPLE, name), "utf8")]);
  const Dockerfile =
    "FROM patroni:1\nRUN busybox mkdir /data && busybox chown postgres /data\nUSER postgres\n";
  return { ...Object.fromEntries(files), Dockerfile };
}

/** `patroni:1`: Debian's PostgreSQL, Patroni, etcd and curl. The servers are only unpacked: installing them would start them. */
export function patroniImage(): Promise<Buffer> {
  unpackPackages(UNPACKED, "bookworm", PACKAGES);
  const python = readdirSync("/usr/lib").find((name) => /^python3\.\d+$/.test(name));
  const paths = [`/usr/lib/${python}`, join(UNPACKED, "usr/lib/python3"), join(UNPACKED, "usr/bin")]
    .flatMap(filesBelow)
    .filter((path) => !LEFT_OUT.test(path));
  const postgres = postgresFiles(["pg_rewind", "pg_controldata", "pg_waldump"], ["libpqwalreceiver"]);
  const plain = (path: string): ImageFile => ({
    path: path.slice(1),
    content: readFileSync(path),
    mode: 0o755,
  });
  const all: ImageFile[] = [
    ...busyboxFiles(APPLETS),
    ...postgres.files,
    ...withLibraries(
      ...["/usr/bin/python3", "/usr/bin/curl", join(UNPACKED, "usr/bin/etcd")],
      ...paths.filter((path) => path.endsWith(".so")),
    ),
    ...paths.map(plain),
    {
      path: "etc/passwd",
      content: Buffer.from("root:x:0:0::/root:/bin/sh\npostgres:x:100:100::/tmp:/bin/sh\n"),
    },
    { path: "etc/group", content: Buffer.from("root:x:0:\npostgres:x:100:\n") },
    { path: "writer.py", content: Buffer.from(WRITER) },
  ];
  const files = distinct(
    all.map((file) => ({ ...file, path: file.path.replace(`${UNPACKED.slice(1)}/`, "") })),
  );
  return buildImage({ tag: "patroni:1", files, env: [`PATH=${postgres.bin}:/usr/bin:/bin`] });
}

function filesBelow(path: string): string[] {
  const paths = statSync(path).isFile()
    ? [path]
    : readdirSync(path, { recursive: true, encoding: "utf8" }).map((name) => join(path, name));
  return paths.filter((each) => statSync(each, { throwIfNoEntry: false })?.isFile());
}

/** A script that records the timeline of `db` and commits a row, each time on a new connection. */
const WRITER = `
import json, os, time, psycopg2
node = os.environ["NODE"]
def record(**fields):
    with open(f"/records/{node}", "a") as file:
        file.write(json.dumps(dict(node=node, **fields)) + "\\n")
while True:
    time.sleep(0.25)
    began = time.time_ns()
    connection = None
    try:
        connection = psycopg2.connect(host="db", user="postgres", connect_timeout=2, tcp_user_timeout=3000,
                                      keepalives_idle=1, keepalives_interval=1)
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute("select pg_walfile_name(pg_current_wal_lsn())")
        seen = dict(began=began / 1e6, timeline=int(cursor.fetchone()[0][:8], 16))
        record(**seen, ended=time.time() * 1000)
        cursor.execute("insert into rows values (%s)", [f"{node}-{began}"])
        if not connection.notices:
            record(**seen, ended=time.time() * 1000, row=f"{node}-{began}")
    except psycopg2.Error:
        pass
    if connection:
        connection.close()
`;

/** A client's connection to a primary. Each promotion begins a higher timeline. */
export interface Contact {
  node: string;
  began: number;
  ended: number;
  timeline: number;
  /** The row, if its commit was acknowledged. */
  row?: string;
}

/** What the writers have recorded in this folder. */
export function contactsIn(dir: string): Contact[] {
  return readdirSync(dir)
    .flatMap((name) => readFileSync(join(dir, name), "utf8").split("\n").slice(0, -1))
    .map((line) => JSON.parse(line) as Contact);
}
