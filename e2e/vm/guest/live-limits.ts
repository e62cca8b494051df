import assert from "node:assert/strict";
import { cgroupOf, limits } from "./cgroup.ts";
import type { Group } from "./suite.ts";
import { docker, FILES, until } from "./tools.ts";

const MIB = 2 ** 20;
/** Long, because PostgreSQL initializes its database under emulation. */
const START_SECONDS = 900;
const SERVER =
  "initdb -D /data/pg -U app --no-locale --no-sync -A trust && exec postgres -D /data/pg -k '' -c shared_buffers=8MB";
const AS_APP = ["-h", "127.0.0.1", "-U", "app"];
const CLIENTS =
  "select string_agg(pid::text, ',' order by pid) from pg_stat_activity where application_name = 'pgbench'";

const container = (): Promise<string> => docker("ps", "-q", "--filter", "name=db.");
const query = async (sql: string): Promise<string> =>
  docker("exec", await container(), "psql", ...AS_APP, "-XAtc", sql, "postgres");

/** Limits that change while a service's task runs. */
export const liveLimitChecks: Group = {
  name: "with PostgreSQL under pgbench",
  async before() {
    await docker("swarm", "init", "--advertise-addr", "10.0.2.15");
    await docker("load", "-i", `${FILES}/programs.tar`);
    const flags = [
      "--name",
      "db",
      "--user",
      "app",
      "--mount",
      "source=db,target=/data",
      "--limit-memory",
      "128m",
    ];
    await docker("service", "create", "-d", "--no-resolve-image", ...flags, "programs:1", "sh", "-c", SERVER);
    await until("PostgreSQL answers", () => query("select 1"), START_SECONDS);
    const id = await container();
    await docker("exec", id, "pgbench", ...AS_APP, "-i", "-q", "postgres");
    await docker(
      "exec",
      "-d",
      id,
      "pgbench",
      ...AS_APP,
      "-n",
      "-R",
      "5",
      "-c",
      "2",
      "-T",
      "3600",
      "postgres",
    );
  },
  async after() {
    await docker("swarm", "leave", "--force");
    await until("the volume is removed", () => docker("volume", "rm", "db"));
  },
  items: [
    {
      name: "a database gets more memory without a lost connection",
      v1: true,
      async check() {
        const id = await container();
        const clients = await until("two clients", async () => /^\d+,\d+$/.exec(await query(CLIENTS))?.[0]);
        await docker("service", "update", "-d", "--limit-memory", "384m", "--limit-cpu", "0.8", "db");
        const cgroup = await cgroupOf(id);
        await until("the new limits", async () => {
          const { memory, swap, cpu } = limits(cgroup);
          assert.deepEqual([memory, swap, cpu], [`${384 * MIB}`, `${384 * MIB}`, "80000 100000"]);
          return true;
        });
        const commits = async () => Number(await query("select count(*) from pgbench_history"));
        const before = await commits();
        await until("pgbench commits", async () => (await commits()) > before);
        assert.deepEqual([await query(CLIENTS), await container()], [clients, id]);
      },
    },
  ],
};
