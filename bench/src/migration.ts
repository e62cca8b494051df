import { join } from "node:path";
import { PASSWORD, PORT, Shop } from "../../e2e/src/database/continuous.ts";
import { officialImage } from "../../e2e/src/database/official-image.ts";
import { NodeDockerd } from "../../e2e/src/dockerd.ts";
import { takeOffline } from "../../e2e/src/offline.ts";
import { Project } from "../../e2e/src/project.ts";
import { until } from "../../e2e/src/wait.ts";
import type { Rest } from "../../tools/src/rest.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";

const MEGABYTES = Number(process.env.CREEL_BENCH_MEGABYTES ?? 2_000);
const MEGABYTES_PER_SCALE = 15;
const COMMITS = 200;

const FILE = `services:
  db:
    image: postgres:test
    restart: always
    ports: ["${PORT}:5432"]
    environment: {POSTGRES_USER: shop, POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["data:/var/lib/postgresql/data"]
volumes: {data: {}}
secrets: {password: {file: password}}`;

/** The longest time without a commit during a migration from Docker, beside that during a restart. */
export const migration: Bench = {
  peers: [],
  needs: ["rsync", "busybox", "runc"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const lab = await startCreel(join(folder(cleanup), "c"), 1, 1, cleanup);
    takeOffline(lab);
    const dockerd = await new NodeDockerd(lab).start(await officialImage());
    const project = new Project(lab, "shop", "node1").write({ "compose.yaml": FILE, password: PASSWORD });
    const compose = (...args: string[]): Promise<string> =>
      dockerd.ok("compose", "--project-directory", project.dir, ...args);
    const shop = new Shop(lab);
    await compose("up", "-d");
    await shop.rows();
    log(`filling a database of ${MEGABYTES} MB`);
    await shop.run("pgbench", "-i", "-q", "-s", `${Math.ceil(MEGABYTES / MEGABYTES_PER_SCALE)}`);
    await shop.sql("checkpoint");
    cleanup.add("the clients", shop.keepBusy());

    const downtime = async (work: () => Promise<unknown>): Promise<number> => {
      await shop.moreCommits(COMMITS);
      const from = shop.commits.findLastIndex(({ confirmedAt }) => confirmedAt);
      await work();
      await shop.moreCommits(COMMITS);
      const now = Date.now();
      shop.assertRows(await shop.rows(), now, true);
      const times = shop.commits.slice(from).flatMap(({ confirmedAt }) => confirmedAt ?? []);
      return times.reduce((longest, time, i) => Math.max(longest, time - (times[i - 1] ?? time)), 0) / 1000;
    };
    const added: number[] = [];
    for (let round = 1; round <= rounds; round++) {
      const restart = await downtime(() => compose("restart"));
      const [migrated, steps] = await Promise.all([
        downtime(() => project.ok("up", "--from-docker")),
        stepTimes(lab.rest("node1")),
      ]);
      log(steps);
      log(`down for ${migrated} s in the migration, and for ${restart} s in a restart`);
      added.push(migrated - restart);
      if (round === rounds) break;
      await project.ok("down", "--to-docker");
      await project.ok("down", "--volumes", "--yes");
    }
    const name = `downtime with ${MEGABYTES} MB, beyond docker compose restart`;
    return [measure({ name, unit: "s", better: "less" }, added, undefined, { of: "value", atMost: 5 })];
  },
};

/** How long each step of the next migration takes. */
async function stepTimes(rest: Rest): Promise<string> {
  const began = new Map<string, number>();
  const isDeploying = async (): Promise<boolean> => {
    const [{ Step = "" } = {}] = await rest.get<{ Step?: string }[]>("/creel/procedures");
    if (Step && !began.has(Step)) began.set(Step, Date.now());
    return Step === "deploy";
  };
  await until("the migration deploys", isDeploying, 3_600_000, 100);
  const times = [...began.values()];
  return [...began]
    .slice(0, -1)
    .map(([step, at], i) => `${step} ${((times[i + 1] ?? at) - at) / 1000} s`)
    .join(", ");
}
