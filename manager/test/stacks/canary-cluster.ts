import assert from "node:assert/strict";
import { isHolding } from "@creel/shared/kinds/canary";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { canarySplit } from "../../src/state/feature-state/mod.ts";
import { withReplicas } from "../../src/state/feature-state/scaling-rule.ts";
import { service } from "./cluster.ts";
import { ProbedCluster, site } from "./probed-cluster.ts";

export type Options = Parameters<typeof site>[2];

export const STACK = { "com.docker.stack.namespace": "s" };
const FOUR = { mode: { $case: "replicated", value: { replicas: 4 } } } as const;
const AFTER_MIGRATION = { after: { migrate: "completed" } };

export const shop = (version: number, web: Options = {}) => [
  service("migrate", `migrate:${version}`, { job: true }),
  site("web", `web:${version}`, { ...FOUR, ...AFTER_MIGRATION, ...web }),
  service("worker", `worker:${version}`, AFTER_MIGRATION),
];

export class CanaryCluster extends ProbedCluster {
  get web() {
    return this.view.serviceByName("s_web")!;
  }
  get split() {
    return canarySplit(this.view, this.web);
  }
  /** Such as "4 web:1, 1 web:2". */
  get versions(): string {
    const images = Map.groupBy(this.images("web").split(" ").sort(), (image) => image);
    return [...images].map(([image, { length }]) => `${length} ${image}`).join(", ");
  }
  taskOf(image: string) {
    return this.running("web").find(({ spec }) => spec.container.image === image)!;
  }
  async hold(services: Parameters<ProbedCluster["start"]>[0], canaryPercent = 10, more = {}) {
    this.warnings = this.start(services, { canaryPercent, ...more }).warnings;
    await this.probeUntil(() => isHolding(this.last) || hasEnded(this.last));
    await this.probeFor(1000);
    return this.last;
  }
  promote(percent?: number, number = 0): void {
    this.request("promoteCanary", { stack: "s", author: "ann", number, percent });
  }
  scale(replicas: number, key = "web"): void {
    const { id, meta, spec } = this.view.serviceByName(`s_${key}`)!;
    this.request("updateService", { id, version: meta?.version, spec: withReplicas(spec, replicas) });
  }
  /** Records who serves the routes, after every change of the store. */
  watch(): string[] {
    const current = () => `${this.serving()}${this.split ? ` ${this.split.percent}%` : ""}`;
    const seen = [current()];
    this.onApply = () => void (current() !== seen.at(-1) && seen.push(current()));
    return seen;
  }
}

export async function holding(web: Options = {}, percent = 10): Promise<CanaryCluster> {
  const sim = new CanaryCluster(shop(1, web));
  assert.equal((await sim.hold(shop(2, web), percent)).error, "");
  return sim;
}
