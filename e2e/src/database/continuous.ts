// PostgreSQL with a continuous backup, and a client that records each commit.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { creel, docker } from "../clients/cli.ts";
import { eventually, requireStatus, until } from "../wait.ts";
import { installedPostgres } from "./official-image.ts";

/** Contains characters that are special in a shell, a URL or a password file. */
export const PASSWORD = `s3 'c:r\\e"t$`;
/** The published port. */
export const PORT = 15_432;
const WAIT_MS = 240_000;

interface Stream {
  Receiver: string;
  Synchronous: boolean;
}

interface BackupStatus {
  Places: { Node: string; Backup?: { Stream?: Stream } }[];
  Problems: string[];
}

/** A row that the client has sent, and when the database confirmed it. */
export interface Commit {
  id: number;
  sentAt: number;
  confirmedAt?: number;
}

/** The service `shop_db`, with its data in `shop_data`. Commands go to the node `via`. */
export class Shop {
  readonly lab: Lab;
  readonly commits: Commit[] = [];
  via: string;

  constructor(lab: Lab, via = "node1") {
    this.lab = lab;
    this.via = via;
  }

  /** Deploys it, with additional compose keys for the service, and options for `up`. */
  async up(
    service: { labels?: object; environment?: object; volumes?: string[]; [key: string]: unknown } = {},
    ...options: string[]
  ): Promise<void> {
    const dir = join(this.lab.dir, "shop");
    const db = {
      image: "postgres:test",
      volumes: ["data:/var/lib/postgresql/data"],
      secrets: ["password"],
      ports: [`0.0.0.0:${PORT}:5432`],
      healthcheck: {
        test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "shop"],
        ...{ interval: "5s", start_period: "4m", start_interval: "300ms", retries: 20 },
      },
      labels: { "creel.backup.continuous": "postgres" },
      ...service,
      environment: {
        POSTGRES_USER: "shop",
        POSTGRES_PASSWORD_FILE: "/run/secrets/password",
        ...service.environment,
      },
    };
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, "password"), PASSWORD);
    const volumes = Object.fromEntries(db.volumes.map((each) => [each.split(":")[0], {}]));
    const file = { services: { db }, volumes, secrets: { password: { file: "password" } } };
    writeFileSync(join(dir, "compose.yaml"), JSON.stringify(file));
    await this.creel("up", "-d", "-f", join(dir, "compose.yaml"), ...options);
    await until("the database answers", () => this.sql("select 1"), WAIT_MS, 300);
  }

  /** Runs a command that has to succeed. */
  async creel(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await creel(this.lab, this.via).run(args, { timeout: 2 * WAIT_MS });
    requireStatus(code, 0, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Starts a local PostgreSQL client program, connected through the published port. */
  client(program: string, args: string[]) {
    const env = {
      ...{ PGHOST: this.lab.node(this.via).address, PGPORT: `${PORT}`, PGCONNECT_TIMEOUT: "20" },
      ...{ PGUSER: "shop", PGPASSWORD: PASSWORD, PGDATABASE: "postgres" },
    };
    return spawn(join(installedPostgres().bin, program), args, { env });
  }

  /** Runs a {@link client} to completion, and returns its output. */
  async run(program: string, ...args: string[]): Promise<string> {
    const child = this.client(program, args);
    const code = new Promise<number | null>((resolve) => child.once("close", resolve));
    const [output, errors] = await Promise.all([child.stdout.toArray(), child.stderr.toArray()]);
    requireStatus(await code, 0, errors.join(""));
    return output.join("").trim();
  }

  sql(...statements: string[]): Promise<string> {
    return this.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", ...statements.flatMap((each) => ["-c", each]));
  }

  /** Commits one row. */
  async commit(): Promise<Commit> {
    const commit = this.#next();
    await this.sql(`insert into rows values (${commit.id})`);
    commit.confirmedAt = Date.now();
    return commit;
  }

  /** Keeps committing rows while pgbench runs, reconnecting as needed, until the returned function is called. */
  keepBusy(): () => Promise<void> {
    const stopped = new AbortController();
    const repeat = async (
      program: string,
      args: string[],
      use?: (child: ReturnType<Shop["client"]>) => Promise<void>,
    ) => {
      for (; !stopped.signal.aborted; await delay(300)) {
        const child = this.client(program, args);
        const kill = () => child.kill("SIGKILL");
        const ended = new Promise((resolve) => child.once("close", resolve));
        stopped.signal.addEventListener("abort", kill);
        child.stdin.on("error", kill);
        child.stderr.resume();
        await (use ? use(child) : child.stdout.resume());
        await ended;
        stopped.signal.removeEventListener("abort", kill);
      }
    };
    const all = [
      repeat("pgbench", ["-n", "-R", "30", "-c", "2", "-T", "3600"]),
      repeat("psql", ["-XAt", "-v", "ON_ERROR_STOP=1"], async ({ stdin, stdout }) => {
        const send = () => {
          const commit = this.#next();
          stdin.write(`insert into rows values (${commit.id});\n`);
          return commit;
        };
        let commit = send();
        for await (const line of createInterface(stdout)) {
          if (line === "INSERT 0 1") commit.confirmedAt = Date.now();
          await delay(20);
          commit = send();
        }
      }),
    ];
    return async () => {
      stopped.abort();
      await Promise.all(all);
    };
  }

  /** Waits for `count` more committed rows. */
  async moreCommits(count: number): Promise<void> {
    const confirmed = () => this.commits.filter(({ confirmedAt }) => confirmedAt).length;
    const wanted = confirmed() + count;
    await until(`${count} more commits`, async () => confirmed() >= wanted, WAIT_MS);
  }

  status(): Promise<BackupStatus> {
    return this.lab.rest(this.via).get<BackupStatus>("/creel/backups");
  }

  /** Waits until the WAL is streamed and has a base backup. */
  streams(isMeant: (stream: Stream, node: string) => boolean = () => true) {
    const look = async () => {
      const { Places, Problems } = await this.status();
      const [place] = Places.filter(({ Backup }) => Backup?.Stream);
      const stream = place?.Backup?.Stream;
      assert.ok(place && stream && isMeant(stream, place.Node), JSON.stringify({ Places, Problems }));
      return { ...stream, Node: place.Node };
    };
    return eventually("the log is streamed", look, WAIT_MS, 250);
  }

  /** Waits until `creel backup status` has this problem. */
  async problem(pattern: RegExp): Promise<void> {
    const look = async () => {
      assert.match((await this.status()).Problems.join("\n"), pattern);
    };
    await eventually(`the problem ${pattern}`, look, WAIT_MS, 500);
  }

  /** The recovery windows, oldest first. */
  async spans(): Promise<{ from: number; until: number }[]> {
    const all = await this.lab
      .rest(this.via)
      .call<{ Span?: { From: string; Until: string } }[]>(
        "GET",
        "/creel/backups/snapshots",
        undefined,
        WAIT_MS,
      );
    const spans = new Map(all.flatMap(({ Span }) => (Span ? [[Span.From, Span.Until]] : [])));
    return [...spans].map(([from, end]) => ({ from: Date.parse(from), until: Date.parse(end) }));
  }

  /** The ids of the rows that the service has. */
  async rows(): Promise<number[]> {
    const ids = await until("the rows", () => this.sql("select id from rows order by id"), WAIT_MS, 300);
    return ids.split("\n").filter(Boolean).map(Number);
  }

  /** Restores a point in time into another volume, and runs `sql` on a server that uses it. */
  async askAt(time: number, sql: string, dataDir = "", image = "postgres:test"): Promise<string> {
    const name = `at-${time}`;
    const said = await this.creel(
      "backup",
      "restore",
      "shop_data",
      "--time",
      new Date(time).toISOString(),
      "--to",
      name,
    );
    const node = /restored on (\w+)/.exec(said)?.[1] ?? "";
    const run = [
      "run",
      "--rm",
      "-i",
      "--network",
      "none",
      "-u",
      "postgres",
      "-v",
      `${name}:/restored`,
      image,
    ];
    const { code, stdout, stderr } = await docker(this.lab, node).run(
      [...run, "sh", "-c", `postgres --single -D /restored/${dataDir} postgres`],
      { input: `${sql}\n`, timeout: WAIT_MS },
    );
    assert.equal(code, 0, stderr);
    await until("the copy is removed", () => this.creel("volume", "rm", "--node", node, name));
    return stdout + stderr;
  }

  /**
   * Asserts that a result of {@link askAt} or {@link rows} has all rows committed before `time`, and none sent
   * after it.
   */
  assertRows(found: string | number[], time: number, mayHaveLater = false): void {
    const ids = new Set(
      typeof found === "string" ? [...found.matchAll(/id = "(\d+)"/g)].map(([, id]) => Number(id)) : found,
    );
    const missing = this.commits.filter(({ id, confirmedAt = time }) => confirmedAt < time && !ids.has(id));
    const surplus = this.commits.filter(({ id, sentAt }) => !mayHaveLater && sentAt > time && ids.has(id));
    assert.ok(ids.size > 0, `no rows in ${found}`);
    assert.deepEqual({ missing, surplus }, { missing: [], surplus: [] }, `at ${time}`);
  }

  /** Forgets the commits that a restore has discarded: all but `ids`. */
  keepOnly(ids: number[]): void {
    const kept = new Set(ids);
    for (const commit of this.commits) if (!kept.has(commit.id)) delete commit.confirmedAt;
  }

  #next(): Commit {
    const commit = { id: this.commits.length + 1, sentAt: Date.now() };
    this.commits.push(commit);
    return commit;
  }
}

/** A timestamp strictly between everything before this call and everything after it. */
export async function instant(): Promise<number> {
  await delay(3);
  const time = Date.now();
  await delay(3);
  return time;
}
