import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { filesBelow } from "../../src/database/official-image.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { busyboxFiles, loadEverywhere, withLibraries } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { condaPackages } from "../../src/servers/storage-servers.ts";
import { requireStatus, until } from "../../src/wait.ts";

const WAIT_MS = 240_000;
const APPLETS =
  "sh cat chmod chown cp cut dirname echo expr grep hostname id ls mkdir rm sed sleep test touch tr".split(
    " ",
  );

const SQLITE_APP = `sqlite3 /data/app.db 'pragma journal_mode = wal; create table if not exists rows (id)'
while sleep 1; do :; done`;
/** Like the official image: the first start creates the database, and every start chowns the files to its user. */
const MARIADB = `if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db --datadir=/var/lib/mysql --auth-root-authentication-method=normal --skip-name-resolve --force --innodb-log-file-size=8M || exit
  echo "alter user root@localhost identified by '$MARIADB_ROOT_PASSWORD';" > /tmp/init.sql
fi
touch /tmp/init.sql
chown -R app /var/lib/mysql
exec mariadbd --user=app --datadir=/var/lib/mysql --init-file=/tmp/init.sql --innodb-log-file-size=8M`;

function image(tag: string, programs: string[], script: string, more: ImageFile[] = []): Promise<Buffer> {
  const start = { path: "bin/my-app", content: Buffer.from(`#!/bin/sh\n${script}\n`), mode: 0o755 };
  const folders = ["data/", "run/mysqld/", "var/lib/mysql/"].map((path) => ({ path, mode: 0o777 }));
  const path = [...new Set(programs.map((each) => join(each, "..")))].join(":");
  const files = [...busyboxFiles(APPLETS), ...withLibraries(...programs), ...folders, start, ...more];
  return buildImage({ tag, files, cmd: ["my-app"], env: [`PATH=${path}:/usr/bin:/bin`] });
}

function copyOf(path: string): ImageFile {
  return { path: path.slice(1), content: readFileSync(path), mode: 0o755 };
}

describe("the manual's examples for other databases", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  const page = readFileSync(join(root, "docs/data/database-dumps.md"), "utf8");
  const [sqlite = "", dumps = ""] = [...page.matchAll(/^```yaml\n(.*?)^```$/gms)].map(([, text]) => text);
  const ok = async (...args: string[]) => {
    const { code, stdout, stderr } = await creel(fixture.lab).run(args, { timeout: WAIT_MS });
    requireStatus(code, 0, stdout + stderr);
    return stdout.trim();
  };
  const exec = (...args: string[]) => until(args.join(" "), () => ok("exec", ...args), WAIT_MS, 1_000);
  const up = async (name: string, text: string) => {
    mkdirSync(join(fixture.lab.dir, name));
    writeFileSync(join(fixture.lab.dir, name, "compose.yaml"), text);
    await ok("up", "-d", "-f", join(fixture.lab.dir, name, "compose.yaml"));
  };

  before(async () => {
    const bin = join(condaPackages("litestream=0.5", "redis-server"), "bin");
    const mariadb = ["mariadb", "mariadb-backup", "mbstream", "my_print_defaults"].map(
      (name) => `/usr/bin/${name}`,
    );
    const shared = filesBelow("/usr/share/mysql");
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [
      await image("my-app:latest", ["/usr/bin/sqlite3", join(bin, "litestream")], SQLITE_APP),
      await image(
        "redis:7",
        [join(bin, "redis-server"), join(bin, "redis-cli")],
        "exec redis-server --dir /data",
      ),
      await image("mariadb:11", [...mariadb, "/usr/sbin/mariadbd"], MARIADB, [
        copyOf("/usr/bin/mariadb-install-db"),
        ...shared,
      ]),
    ]);
    await docker(fixture.lab).ok("swarm", "update", "--dispatcher-heartbeat", "4s");
  });

  it("MariaDB and Redis come back from their dumps", async () => {
    await new FolderRepository(fixture.lab).init();
    await up("dumps", dumps);
    const sql = (text: string) => exec("dumps_mariadb", "mariadb", "-uroot", "-psecret", "-Ne", text);
    await sql("create or replace table test.t as select 'kept' as a");
    await exec("dumps_redis", "redis-cli", "set", "a", "kept");
    for (const volume of ["dumps_mariadb", "dumps_redis"])
      assert.match(await ok("backup", "run", volume), /by its dump command/);
    await sql("drop table test.t");
    await exec("dumps_redis", "redis-cli", "del", "a");
    for (const volume of ["dumps_mariadb", "dumps_redis"]) await ok("backup", "restore", volume);
    assert.equal(await sql("select a from test.t"), "kept");
    assert.equal(await exec("dumps_redis", "redis-cli", "get", "a"), "kept");
  });

  it("SQLite outlives its node with Litestream", async () => {
    const { lab } = fixture;
    const replica = join(lab.dir, "replica");
    mkdirSync(replica);
    await ok("node", "update", "--availability", "pause", "node1");
    await up(
      "notes",
      sqlite
        .replace("s3://backups/app", "file:///replica/app")
        .replace('"data:/data"', `$&, "${replica}:/replica"`),
    );
    await exec("notes_app", "sqlite3", "/data/app.db", "insert into rows values ('kept')");
    const copy =
      'rm -f /tmp/copy.db*; litestream restore -o /tmp/copy.db "$REPLICA" >&2 && sqlite3 /tmp/copy.db "select id from rows"';
    await until(
      "the replica has the row",
      async () => (await exec("notes_app", "sh", "-c", copy)) === "kept",
      WAIT_MS,
    );
    await lab.kill("node2");
    await ok("node", "update", "--availability", "active", "node1");
    await nodeState(lab, "node1", "node2", "down");
    await ok("volume", "adopt", "notes_data", "node1");
    // unlike S3, the folder that stands in for it ties the service to its node
    await ok("up", "-d", "-f", join(lab.dir, "notes/compose.yaml"), "--reset-path", replica);
    assert.equal(await exec("notes_app", "sqlite3", "/data/app.db", "select id from rows"), "kept");
  });
});
