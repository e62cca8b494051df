import { setTimeout as delay } from "node:timers/promises";
import type { Service } from "@creel/shared/api/services";
import type { Page } from "playwright-core";
import { startBrowser, startDashboard } from "../../../tools/src/dashboard.ts";
import type { Bench, Run } from "../bench.ts";
import { type Measure, measure, timeOf } from "../measure.ts";
import { CREELD, cpuOf, processesOf } from "../processes.ts";
import { NODES, startLargeCluster, TASKS } from "./cluster.ts";
import { idleWithAlerts } from "./idle.ts";

const WATCH_MS = 20_000;

/** Waits until the page has the text, looking at each frame. */
async function shows(page: Page, text: string): Promise<void> {
  // not waitForFunction, which the page's content security policy forbids
  await page.evaluate(`new Promise((resolve, reject) => {
    const look = () => (document.body?.textContent.includes(${JSON.stringify(text)}) ? resolve() : requestAnimationFrame(look));
    setTimeout(() => reject(new Error("the page does not show the text")), 60000);
    look();
  })`);
}

/** The cost of monitoring on an idle node, and the speed of the dashboard. */
export const dashboard: Bench = {
  peers: [],
  needs: [],
  rounds: 5,
  run: async (run) => [...(await idleWithAlerts(run)), ...(await largeCluster(run))],
};

/** The dashboard of a large cluster in Chromium. */
export async function largeCluster({ cleanup, rounds, log }: Run): Promise<Measure[]> {
  log(`starting ${NODES} nodes with ${TASKS} tasks`);
  const lab = await startLargeCluster(cleanup);
  const rest = lab.rest("node1");
  const served = await startDashboard(["-H", `unix://${lab.socket("node1")}`, "dashboard", "--no-open"]);
  cleanup.add("creel dashboard", () => served.stop());
  const browser = await startBrowser();
  cleanup.add("Chromium", () => browser.close());
  const page = await browser.newPage();
  await page.goto(served.address);
  await shows(page, "All is well");
  const [first, change]: [number[], number[]] = [[], []];
  for (let round = 0; round < rounds; round++) {
    await page.goto("about:blank");
    const open = () => page.goto(`${served.origin}/#/tasks`, { waitUntil: "commit" });
    first.push(await timeOf(() => open().then(() => shows(page, "of 5,000 tasks"))));
    for (const replicas of [101, 100]) {
      await delay(1000);
      const { ID, Version, Spec } = await rest.get<Service>("/services/team1_web");
      const spec = { ...Spec, Mode: { Replicated: { Replicas: replicas } } };
      const scale = () =>
        rest.post(`/services/${ID}/update?version=${Version.Index}&resolveImage=never`, spec);
      change.push(await timeOf(() => scale().then(() => shows(page, `of 5,00${replicas - 100} tasks`))));
    }
  }
  const { pid } = processesOf(lab.node("node1").pid).find(({ command }) => CREELD.test(command))!;
  await page.goto(`${served.origin}/#/`);
  const before = cpuOf(pid);
  await delay(WATCH_MS);
  const used = ((cpuOf(pid) - before) / WATCH_MS) * 1e5;
  const ms = { unit: "ms", better: "less" } as const;
  return [
    measure({ name: `the first view of ${TASKS} tasks`, ...ms }, first, undefined, {
      of: "value",
      atMost: 2000,
    }),
    measure({ name: "from a request to its change on the page", ...ms }, change, undefined, {
      of: "value",
      atMost: 1000,
    }),
    measure({ name: "the manager while the overview is open", unit: "% of a core", better: "less" }, [used]),
  ];
}
