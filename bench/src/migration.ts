import { join } from "node:path";
import { ComposeServer, PROJECTS } from "../../e2e/src/apps/compose-server.ts";
import { takeOffline } from "../../e2e/src/lab/offline.ts";
import { until } from "../../e2e/src/wait.ts";
import type { Rest } from "../../tools/src/rest.ts";
import type { Bench } from "./bench.ts";
import { folder, startCreel } from "./creel.ts";
import { type Measure, measure } from "./measure.ts";

const MEGABYTES = Number(process.env.CREEL_BENCH_MEGABYTES ?? 2_000);
const MEGABYTES_PER_SCALE = 15;

/** The longest time in which a site takes no write while a whole server migrates from Docker, beside a restart of its projects. */
export const migration: Bench = {
  peers: [],
  needs: ["rsync", "busybox", "runc", "iptables"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const lab = await startCreel(join(folder(cleanup), "c"), 1, 1, cleanup);
    takeOffline(lab);
    const server = new ComposeServer(lab);
    cleanup.add("the visitors", () => server.stopVisitors());
    await server.start();
    log(`filling a database of ${MEGABYTES} MB`);
    await server.compose(
      "shop",
      "exec",
      "web",
      "pgbench",
      "-i",
      "-q",
      "-s",
      `${Math.ceil(MEGABYTES / MEGABYTES_PER_SCALE)}`,
    );
    await server.compose("shop", "exec", "web", "psql", "-c", "checkpoint");
    const { shop } = server.projects;
    const added: number[] = [];
    for (let round = 1; round <= rounds; round++) {
      await server.assertNoWriteLost();
      const restart = await server.downtime(() =>
        Promise.all(PROJECTS.map((name) => server.compose(name, "restart"))),
      );
      const [migrated, steps] = await Promise.all([
        server.downtime(() => shop.ok("up", "--from-docker", "--with-connected")),
        stepTimes(lab.rest("node1")),
      ]);
      log(steps);
      log(`down for ${migrated} s in the migration, and for ${restart} s in a restart`);
      added.push(migrated - restart);
      if (round === rounds) break;
      await shop.ok("down", "--to-docker", "--with-connected");
      for (const project of Object.values(server.projects)) await project.ok("down", "--volumes", "--yes");
    }
    const name = `downtime of a server with ${MEGABYTES} MB, beyond a restart of its projects`;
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
