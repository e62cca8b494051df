import { statfsSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { Webhooks } from "../src/servers/webhooks.ts";
import type { Alert, Problem, StatusSample } from "./invariants.ts";
import type { World } from "./world.ts";

export const ALERTS_PATH = "/alerts";

/** Records what `status` and the alerts say, and watches for a second server on a database's files. */
export class Monitor {
  readonly samples: StatusSample[] = [];
  readonly alerts: Alert[] = [];
  readonly #world: World;
  readonly #webhooks: Webhooks;
  readonly #loops: Promise<void>[];
  #deliveries = 0;
  #isStopped = false;

  constructor(world: World, webhooks: Webhooks) {
    this.#world = world;
    this.#webhooks = webhooks;
    this.#loops = [
      this.#every(2000, () => this.#sampleStatus()),
      this.#every(500, () => this.#readAlerts()),
      this.#every(500, () => this.#countServers()),
    ];
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  async #every(ms: number, work: () => void | Promise<void>): Promise<void> {
    while (!this.#isStopped) {
      await work();
      await delay(ms);
    }
  }

  /** Uses the REST route behind `creel status --json`, which costs far less CPU than starting the client. */
  async #sampleStatus(): Promise<void> {
    const world = this.#world;
    const at = Date.now();
    const all = await world.lab
      .rest(world.node())
      .get<{ Problems: (Problem & { Severity: string })[] }>("/creel/status")
      .then(
        ({ Problems }) => Problems.filter((each) => this.#counts(each)),
        (error: Error) => [
          { ID: "no-response", Kind: "no-response", Summary: error.message, Severity: "critical" },
        ],
      );
    const problems = all.filter(({ Severity }) => Severity !== "pending");
    const pending = all.filter(({ Severity }) => Severity === "pending").map(({ ID }) => ID);
    const before = this.samples.at(-1)?.problems ?? [];
    for (const problem of problems.filter(({ ID }) => !before.some((each) => each.ID === ID))) {
      world.timeline.print(`  status: ${problem.Summary}`);
      world.timeline.log(JSON.stringify(problem));
    }
    if (before.length > 0 && problems.length === 0) world.timeline.print("  status: all is well");
    this.samples.push({ at, problems, pending });
  }

  #readAlerts(): void {
    for (const { body } of this.#webhooks.accepted(ALERTS_PATH).slice(this.#deliveries)) {
      this.#deliveries++;
      // The body is empty if the sender has crashed meanwhile.
      const alerts: Alert[] = body ? JSON.parse(body).Alerts : [];
      for (const alert of alerts.filter((each) => this.#counts(each))) {
        this.alerts.push({ ...alert, at: Date.now() });
        this.#world.timeline.print(`  alert ${alert.State}: ${alert.Summary}`);
      }
    }
  }

  /** Ignores `disk-full` if this machine's disk, which the nodes share, really is almost full. */
  #counts({ Kind }: Problem): boolean {
    const { bavail, blocks } = statfsSync(this.#world.lab.dir);
    return Kind !== "disk-full" || bavail / blocks > 0.2;
  }

  #countServers(): void {
    for (const { volume, nodes } of this.#world.databases())
      if (nodes.length > 1)
        this.#world.report("data", [`${nodes.length} servers run on ${volume} (${nodes.join(", ")})`]);
  }
}
