import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { officialImage } from "../../src/database/official-image.ts";
import { loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { requireStatus, until } from "../../src/wait.ts";

const MIB = 2 ** 20;
const CLIENTS =
  "select string_agg(pid::text, ',' order by pid) from pg_stat_activity where application_name = 'pgbench'";

describe("PostgreSQL under pgbench", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 1 });

  /** Runs a command that must succeed, and returns all its output. */
  async function ok(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await creel(fixture.lab).run(args, { timeout: 240_000 });
    requireStatus(code, 0, stdout + stderr);
    return stdout + stderr;
  }

  function up(limits: object): Promise<string> {
    const postgres = {
      image: "postgres:test",
      environment: { POSTGRES_PASSWORD: "secret", PGPASSWORD: "secret", PGDATABASE: "postgres" },
    };
    const healthcheck = { test: "pg_isready -h 127.0.0.1", interval: "1s", start_period: "2m" };
    const pgbench = "pgbench -h db -U postgres";
    const services = {
      db: { ...postgres, volumes: ["data:/var/lib/postgresql/data"], healthcheck, ...limits },
      bench: {
        ...postgres,
        command: ["sh", "-c", `${pgbench} -i -q && exec ${pgbench} -n -R 50 -c 4 -T 3600`],
        depends_on: { db: { condition: "service_healthy", restart: true } },
        stop_grace_period: "0s",
      },
    };
    const file = join(fixture.lab.dir, "shop.yaml");
    writeFileSync(file, JSON.stringify({ name: "shop", services, volumes: { data: {} } }));
    return ok("up", "--until-live", "-f", file);
  }

  const query = (sql: string) =>
    creel(fixture.lab).ok("exec", "shop_db", "psql", "-U", "postgres", "-XAtc", sql);
  const container = () => docker(fixture.lab).ok("ps", "-q", "--filter", "name=shop_db.");

  /** The memory limit, CPU quota and process limit in the database's cgroup. */
  async function kernelLimits(): Promise<string> {
    const read = (...paths: string[]) =>
      `cat ${paths.map((path) => `/sys/fs/cgroup/${path}`).join(" ")} 2>/dev/null`;
    const script = [
      read("memory.max", "memory/memory.limit_in_bytes"),
      read("cpu.max", "cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"),
      read("pids.max", "pids/pids.max"),
    ];
    const output = await creel(fixture.lab).ok("exec", "shop_db", "sh", "-c", `${script.join(";")}; true`);
    return output.split(/\s+/).join(" ");
  }

  it("gets more memory without a lost connection, and is replaced for less", async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await officialImage()]);
    await up({ mem_limit: "256m", cpus: 0.5, pids_limit: 100 });
    const clients = await until(
      "four clients",
      async () => /^(\d+,){3}\d+$/.exec(await query(CLIENTS))?.[0],
      240_000,
    );
    const first = await container();

    async function assertInPlace(output: string, limits: string): Promise<void> {
      assert.equal(output.match(/gets its new limits without a restart/g)?.length, 1, output);
      await until(`the limits ${limits}`, async () => (await kernelLimits()) === limits);
      const commits = async () => Number(await query("select count(*) from pgbench_history"));
      const before = await commits();
      await until("pgbench commits", async () => (await commits()) > before + 20);
      assert.deepEqual([await query(CLIENTS), await container()], [clients, first]);
    }

    // more than twice as much, which is above the old limit of memory and swap
    await assertInPlace(
      await up({ mem_limit: "768m", cpus: 1, pids_limit: 200 }),
      `${768 * MIB} 100000 100000 200`,
    );
    await assertInPlace(
      await ok("service", "update", "--limit-memory", "1g", "--limit-cpu", "0.75", "shop_db"),
      `${1024 * MIB} 75000 100000 200`,
    );
    assert.doesNotMatch(
      await ok("service", "update", "--limit-memory", "512m", "shop_db"),
      /without a restart/,
    );
    assert.notEqual(await container(), first);
    assert.equal(await kernelLimits(), `${512 * MIB} 75000 100000 200`);
  });
});
