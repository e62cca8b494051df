import assert from "node:assert/strict";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { describeChanges, type Keys, LossCluster, servicesOf } from "./loss-cluster.ts";

const postgres = (keys: Keys = {}): Keys => ({
  image: "postgres:17",
  volumes: ["s_a:/var/lib/postgresql/data"],
  ...keys,
});
const redis = (args: string, keys: Keys = {}): Keys => ({
  image: "redis:7",
  volumes: ["s_a:/data"],
  args: args.split(" ").filter(Boolean),
  ...keys,
});

describeChanges("the writers of a database", [
  ["a second replica of a database", { db: postgres() }, { db: postgres({ replicas: 2 }) }, "shared:a"],
  [
    "a first deployment of a database with start-first",
    {},
    { db: postgres({ order: "start-first" }) },
    "shared:a",
  ],
  ["a copy of a database's service", { db: postgres() }, { db: postgres(), test: postgres() }, "shared:a"],
  [
    "replicas of a database with PGDATA on a path",
    {},
    { db: postgres({ replicas: 2, volumes: ["/srv/pg:/pg"], env: ["PGDATA=/pg/17"] }) },
    "shared:/srv/pg",
  ],
  ["a third replica of a database", { db: postgres({ replicas: 2 }) }, { db: postgres({ replicas: 3 }) }, ""],
  ["a replica of a database on each node", {}, { db: postgres({ replicas: 2, maxReplicas: 1 }) }, ""],
  [
    "replicas of a database with their own volumes and a common archive",
    {},
    {
      db: postgres({ replicas: 2, volumes: ["a-{{.Task.Slot}}:/var/lib/postgresql/data", "s_wal:/archive"] }),
    },
    "",
  ],
  ["a backup tool in a database's image", {}, { db: postgres(), backup: postgres({ args: ["wal-g"] }) }, ""],
  ["a copy of a database with other flags", {}, { db: redis(""), copy: redis("--port 6380") }, "shared:a"],
  ["a copy that names the server", {}, { db: redis(""), copy: redis("redis-server /a.conf") }, "shared:a"],
  [
    "a copy that starts the server from a shell",
    {},
    { db: redis(""), copy: redis("sh -c chown redis /data; exec /usr/bin/redis-server") },
    "shared:a",
  ],
  [
    "a fork of a database beside it",
    {},
    { db: redis(""), new: redis("", { image: "valkey/valkey" }) },
    "shared:a",
  ],
  ["a database that is a job", {}, { db: redis(""), copy: redis("", { isJob: true }) }, "shared:a"],
  [
    "replicas of a built database",
    {},
    { db: redis("redis-server", { image: "s_db", replicas: 2 }) },
    "shared:a",
  ],
  [
    "replicas of a database whose argument names its directory",
    {},
    { db: redis("--dir /store", { volumes: ["s_a:/store"], replicas: 2 }) },
    "shared:a",
  ],
  [
    "a copy of a database that has start-first",
    { db: postgres({ order: "start-first" }) },
    { db: postgres({ order: "start-first" }), test: postgres() },
    "shared:a",
  ],
  [
    "replicas of a database that has start-first",
    { db: postgres({ order: "start-first" }) },
    { db: postgres({ order: "start-first", replicas: 2 }) },
    "shared:a",
  ],
  [
    "a third service on a database's files",
    { a: postgres(), b: postgres() },
    { a: postgres(), b: postgres(), c: postgres() },
    "shared:a",
  ],
  ["one writer fewer", { a: postgres(), b: postgres(), c: postgres() }, { b: postgres(), c: postgres() }, ""],
  [
    "a backup tool that logs in as postgres",
    {},
    { db: postgres(), backup: postgres({ args: ["sh", "-c", "pg_basebackup -U postgres -d postgres"] }) },
    "",
  ],
  [
    "a backup tool that is named after the database",
    {},
    { db: postgres(), backup: postgres({ image: "prodrigestivill/postgres-backup-local" }) },
    "",
  ],
  [
    "jobs that prepare a database's files",
    {},
    {
      db: redis("", { image: "mysql", volumes: ["s_a:/var/lib/mysql"] }),
      init: redis("mysqld --initialize-insecure", {
        image: "mysql",
        volumes: ["s_a:/var/lib/mysql"],
        isJob: true,
      }),
      chown: redis("chown mysql /var/lib/mysql", {
        image: "mysql",
        volumes: ["s_a:/var/lib/mysql"],
        isJob: true,
      }),
    },
    "",
  ],
  [
    "two kinds of database on one volume",
    {},
    { db: redis("", { image: "mongo", volumes: ["s_a:/data/db"] }), queue: redis("") },
    "",
  ],
  ["a stopped copy of a database's service", {}, { db: postgres(), old: postgres({ replicas: 0 }) }, ""],
  ["replicas of a cache", {}, { db: postgres({ replicas: 2, labels: { volumes: "anywhere" } }) }, ""],
  ["replicas that share uploads", {}, { web: { replicas: 2, volumes: ["s_a:/data"] } }, ""],
]);

describe("the leader's check for a second writer", () => {
  let sim: LossCluster;
  beforeEach(() => {
    sim = new LossCluster();
  });

  it("refuses a second writer of another stack's database, and lets its backup tool through", () => {
    const other = (keys: Keys) => {
      const [{ spec }] = servicesOf({ db: keys }) as [StackService];
      const labels = { "com.docker.stack.namespace": "other" };
      sim.enqueue(
        {},
        { stack: "other", content: { services: [{ spec: { ...spec, name: "other_db", labels } }] } },
      );
    };
    sim.deploy({ db: postgres() });
    assert.throws(
      () => other(postgres()),
      /other_db and s_db would write .* --accept-loss shared:s_a\n.*of other_db:/s,
    );
    other(postgres({ args: ["wal-g"] }));
    assert.equal(sim.deploy({ db: postgres({ image: "postgres:17.1" }) }), "completed");
  });

  it("lets a label accept a second writer only in the deployment that adds it", () => {
    const labels = { "accept-loss": "shared:a" };
    assert.equal(sim.deploy({ db: postgres({ labels, order: "start-first" }) }), "completed");
    assert.throws(() => sim.deploy({ renamed: postgres() }), /shared:a.* is left over/s);
  });

  it("describes every writer that one name accepts", () => {
    assert.throws(
      () => sim.deploy({ db: postgres({ order: "start-first" }), test: postgres() }),
      /s_db and s_test would write .* so would the old and the new task of s_db.*\n.*own volume\. Remove order: start-first/,
    );
  });
});
