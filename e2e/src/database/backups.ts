import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { globSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel, docker } from "../clients/cli.ts";
import { eventually, until } from "../wait.ts";
import type { Ledger } from "./ledger.ts";

/** Commands that dump the ledger's database, and restore it. */
export const DUMPS = {
  pg_basebackup: {
    dump: "pg_basebackup -h 127.0.0.1 -U app -D - -Ft -X fetch -c fast",
    restore: "mkdir -m 700 /data/pg && tar -x -C /data/pg",
  },
  pg_dump: {
    dump: "pg_dump -h 127.0.0.1 -U app postgres",
    restore: [
      "initdb -D /data/pg -U app --no-locale -A trust -N </dev/null",
      "echo host all all all trust >> /data/pg/pg_hba.conf",
      "pg_ctl -D /data/pg -o '-k /data' start </dev/null",
      "psql -h /data -U app -v ON_ERROR_STOP=1 postgres",
      "pg_ctl -D /data/pg stop",
    ].join(" && "),
  },
};

/** A restic repository in a lab folder that all hosts can see. */
export class FolderRepository {
  readonly path: string;
  readonly passwordFile: string;
  readonly #lab: Lab;

  constructor(lab: Lab, path = join(lab.dir, "repository")) {
    this.#lab = lab;
    this.path = path;
    this.passwordFile = join(lab.dir, "password");
    writeFileSync(this.passwordFile, "correct horse\n");
  }

  /** Configures the cluster to use it, without scheduled backups. */
  init(): Promise<string> {
    const never = ["--schedule", "off", "--verify-schedule", "off"];
    return creel(this.#lab).ok("backup", "init", this.path, "--password-file", this.passwordFile, ...never);
  }

  /** The total size of its pack files. */
  storedBytes(): number {
    const packs = globSync(join(this.path, "data/*/*"));
    return packs.reduce((sum, pack) => sum + statSync(pack).size, 0);
  }

  /** Runs plain restic on it; returns the output. */
  restic(...args: string[]): string {
    const options = ["--repo", this.path, "--password-file", this.passwordFile, "--no-cache"];
    const { status, stdout, stderr } = spawnSync("restic", [...options, ...args], { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    return stdout;
  }
}

/** Keeps pgbench working on the ledger's database, as the service `bench`. */
export async function startPgbench(lab: Lab): Promise<void> {
  const init = ["exec", "ledger_db", "pgbench", "-h", "127.0.0.1", "-U", "app", "-i", "-q", "postgres"];
  const { code, stderr } = await creel(lab).run(init, { timeout: 240_000 });
  assert.equal(code, 0, stderr);
  const script = "while :; do pgbench -h db -U app -n -R 20 -c 2 -T 600 postgres; sleep 1; done";
  const options = ["--name", "bench", "--network", "ledger_default", "--init"];
  await docker(lab).ok("service", "create", "-d", ...options, "programs:1", "sh", "-c", script);
  await until(
    "pgbench commits",
    async () => Number(await query(lab, "select count(*) from pgbench_history")) > 0,
    240_000,
    1_000,
  );
}

/** Each of pgbench's transactions adds one amount to four tables, so their sums are equal at every moment. */
export const BALANCED =
  `select count(distinct s) = 1 from (select sum(abalance) s from pgbench_accounts union all
  select sum(tbalance) from pgbench_tellers union all select sum(bbalance) from pgbench_branches union all
  select coalesce(sum(delta), 0) from pgbench_history) sums`.replace(/\s+/g, " ");

/** Runs an SQL query on the ledger's database. */
export function query(lab: Lab, sql: string): Promise<string> {
  return creel(lab).ok("exec", "ledger_db", "psql", "-h", "127.0.0.1", "-U", "app", "-XAtc", sql, "postgres");
}

/**
 * Starts PostgreSQL in single-user mode on a copy of the ledger's volume. Asserts that it has these rows and is
 * consistent.
 */
export async function assertDatabase(lab: Lab, node: string, source: string, rows: number[]): Promise<void> {
  const script = "rm -f /data/pg/postmaster.pid; postgres --single -D /data/pg postgres";
  const run = ["run", "--rm", "-i", "--network", "none", "-u", "app", "-v", `${source}:/data`, "programs:1"];
  const input = `select id from rows\n${BALANCED.replace("= 1", "= 1 as balanced")}\n`;
  const { code, stdout, stderr } = await docker(lab, node).run([...run, "sh", "-c", script], {
    input,
    timeout: 240_000,
  });
  assert.equal(code, 0, stderr);
  const found = new Set([...stdout.matchAll(/id = "(\d+)"/g)].map(([, id]) => Number(id)));
  assert.deepEqual(
    rows.filter((id) => !found.has(id)),
    [],
    "committed rows are missing",
  );
  assert.match(stdout, /balanced = "t"/, stderr);
}

/** Makes the client forget all but its first `count` rows, since a restore has discarded the others. */
export function forgetRowsAfter({ client }: Ledger, count: number): void {
  client.committed.splice(count);
}

/** The names of the volumes on a node's disk. */
export function volumesOnDisk(lab: Lab, node: string): string[] {
  return readdirSync(join(lab.dir, node, "data/volumes")).filter((name) => !name.startsWith("."));
}

/** Removes the volumes in which restores and moves have kept the replaced data. */
export async function removeReplaced(lab: Lab): Promise<void> {
  for (const { name: node } of lab.nodes)
    for (const name of volumesOnDisk(lab, node).filter((each) => each.includes(".replaced-")))
      await until(`${name} is removed`, () => creel(lab).ok("volume", "rm", "--node", node, name));
}

/** Waits until all operations have finished, leaving no scratch volume, temporary file or paused task. */
export async function operationsEnded(lab: Lab): Promise<void> {
  const check = async () => {
    const operations = await lab.rest("node1").get<{ EndedAt?: string }[]>("/creel/operations");
    assert.deepEqual(
      operations.filter(({ EndedAt }) => !EndedAt),
      [],
    );
    for (const { name } of lab.nodes) {
      assert.deepEqual(
        volumesOnDisk(lab, name).filter((each) => each.startsWith("creel-scratch-")),
        [],
      );
      assert.equal(
        lab.exec(name, ["find", join(lab.dir, name, "data/backups/temp"), "-mindepth", "1"]).stdout,
        "",
      );
      assert.equal(await docker(lab, name).ok("ps", "-q", "-f", "status=paused"), "");
    }
  };
  await eventually("the operations have ended and left nothing", check, 300_000, 500);
}
