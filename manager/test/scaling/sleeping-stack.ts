import assert from "node:assert/strict";
import { hasEnded } from "@creel/shared/kinds/deployment";
import { SleepingCluster } from "../sleep/sleeping-cluster.ts";
import { service } from "../stacks/cluster.ts";

export type Options = NonNullable<Parameters<typeof service>[2]>;
export type Labels = Record<string, string>;
export const IDLE_MS = 60_000;
export const labelled = (labels: Labels): Options => ({
  labels: { "com.docker.stack.namespace": "s", ...labels },
});
export const site = (key: string, image = `${key}:1`, labels: Labels = {}, more: Options = {}) =>
  service(key, image, {
    ...labelled({
      "creel.http.hosts": `${key}.internal`,
      "creel.scale.min": "0",
      "creel.scale.idle": "1m",
      ...labels,
    }),
    ...more,
  });
export const follower = (key: string, names: string, image = `${key}:1`) =>
  service(key, image, labelled({ "creel.scale.with": names }));

export async function deploy(
  sim: SleepingCluster,
  ...services: ReturnType<typeof service>[]
): Promise<string> {
  sim.start(services);
  await sim.until("the deployment ends", () => {
    // No probes run here, so a probation depends only on time and on task exits.
    sim.admitAll();
    return sim.history.every(hasEnded);
  });
  return sim.history.at(-1)?.state ?? "";
}

export async function deployed(...services: ReturnType<typeof service>[]): Promise<SleepingCluster> {
  const sim = new SleepingCluster();
  assert.equal(await deploy(sim, ...services), "completed");
  return sim;
}

export async function sleeping(...services: ReturnType<typeof service>[]): Promise<SleepingCluster> {
  const sim = await deployed(...services);
  await sim.asleep(...services.map(({ spec }) => spec.name.slice(2)));
  sim.log.length = 0;
  return sim;
}
