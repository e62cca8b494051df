import { isCreelError } from "@creel/shared";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deploymentsOf, hasEnded } from "@creel/shared/kinds/deployment";
import { whyNotConverged } from "../checks/convergence.ts";
import { Faults } from "../faults.ts";
import type { World } from "../world.ts";
import {
  badRelease,
  deployOf,
  goodRelease,
  isGood,
  LATE,
  type Release,
  releaseOf,
  releaseText,
  STACK,
  WEB,
  WORKER,
} from "./release.ts";
import { Visitors } from "./visitors.ts";

const STEP_MS = 500;
const RETRY_MS = 15_000;
const MAX_PAUSE_MS = 15_000;
/** Time allowed for a deployment to finish, or the cluster to converge, after the last fault. */
const TIMEOUT_MS = 600_000;

/** Deploys good and bad releases of a stack for `minutes` under faults, and then one of each without. */
export async function deployReleases(world: World, minutes: number): Promise<void> {
  await world.setUp();
  await new Releases(world).run(minutes);
}

class Releases {
  readonly #world: World;
  #number = 0;
  /** The last release that was deployed successfully. */
  #current: Release = goodRelease(0);

  constructor(world: World) {
    this.#world = world;
    for (const { engine } of world.machines)
      engine.onStart = ({ id, spec }) => {
        if (spec?.image.startsWith(LATE.name)) world.time.after(LATE.ms, () => engine.exit(id, 1));
      };
  }

  async run(minutes: number): Promise<void> {
    const world = this.#world;
    await this.#deploy(this.#current, TIMEOUT_MS);
    const web = world.view()?.serviceByName(WEB);
    if (!web) return world.fail("the first release has no site");
    const visitors = new Visitors(world, web.id);
    const faults = new Faults(world);
    const end = world.time.now + minutes * 60_000;
    faults.start();
    world.time.after(minutes * 60_000, () => faults.stop());
    while (world.time.now < end && world.failure === undefined) {
      await world.advance(world.random.next() * MAX_PAUSE_MS);
      const number = ++this.#number;
      const release = world.chance(0.4) ? goodRelease(number) : badRelease(world, number);
      const deployment = await this.#deploy(release, Math.max(end - world.time.now, 0) + TIMEOUT_MS);
      if (!deployment || world.time.now > end) break;
      if (!isGood(release)) world.coverage.record("bad releases stopped under faults");
      else if (deployment.state === "completed")
        world.coverage.record("good releases completed under faults");
    }
    await this.#settle();

    world.trace.log("CHECK", "no more faults: no visitor may notice a deployment");
    const { failed } = visitors;
    await this.#deploy(badRelease(world, ++this.#number), TIMEOUT_MS);
    await this.#settle();
    const last = await this.#deploy(goodRelease(++this.#number), TIMEOUT_MS);
    if (last?.state !== "completed") world.fail(`a good release has failed without faults: ${last?.error}`);
    await this.#settle();
    if (visitors.failed > failed)
      world.fail(`${visitors.failed - failed} requests have failed without faults`);
  }

  /** Retries until the managers have the deployment, and waits for it to finish. A bad release must not succeed. */
  async #deploy(release: Release, timeoutMs: number): Promise<Deployment | undefined> {
    const world = this.#world;
    const text = releaseText(release);
    const end = world.time.now + timeoutMs;
    for (let askAt = 0; world.time.now < end && world.failure === undefined; await world.advance(STEP_MS)) {
      const found = this.#deploymentOf(text);
      if (found && hasEnded(found)) {
        world.trace.log("user", `deployment ${found.number} of ${text}: ${found.state} ${found.error}`);
        if (found.state === "completed") this.#current = release;
        if (found.state === "completed" && !isGood(release)) world.fail(`${text} was called a success`);
        return found;
      }
      if (found || world.time.now < askAt) continue;
      askAt = world.time.now + RETRY_MS;
      void this.#send(release);
    }
    world.fail(`the deployment of ${text} does not end`);
    return undefined;
  }

  /** Reads from the most up-to-date manager. A retry after a lost response may have created a second deployment. */
  #deploymentOf(text: string): Deployment | undefined {
    const views = this.#world.machines.flatMap(({ manager }) => manager?.view() ?? []);
    const [view] = views.sort((a, b) => b.index - a.index);
    return view && deploymentsOf(view, STACK).findLast((each) => releaseText(releaseOf(view, each)) === text);
  }

  async #send(release: Release): Promise<void> {
    const world = this.#world;
    const machine = world.pick(world.managers());
    if (!machine?.manager) return;
    const description = `deploy ${releaseText(release)}`;
    world.trace.log("user", `to ${machine.name}: ${description}`);
    try {
      await machine.manager.control({ kind: { $case: "deploy", value: deployOf(release) } });
    } catch (error) {
      if (!isCreelError(error)) throw error;
      world.trace.log("user", `from ${machine.name}: ${description}: ${error.message}`);
      if (error.code === "internal") world.fail(`${description}: ${error.message}`);
    }
  }

  /** Waits until the machines run the last release that has completed, and nothing else. */
  async #settle(): Promise<void> {
    const world = this.#world;
    const end = world.time.now + TIMEOUT_MS;
    for (let reason = this.#whyUnsettled(); reason !== undefined; reason = this.#whyUnsettled()) {
      if (world.time.now >= end) world.fail(`not settled after ${TIMEOUT_MS / 1000} s: ${reason}`);
      if (world.failure !== undefined) return;
      await world.advance(STEP_MS);
    }
    // let the proxies receive their routing tables
    await world.advance(RETRY_MS);
  }

  #whyUnsettled(): string | undefined {
    const { web, worker } = this.#current;
    const running = this.#world.machines
      .flatMap(({ engine }) => [...engine.containers.values()])
      .filter(({ state }) => state?.status === "running")
      .map(({ name, spec }) => `${name.split(".")[0]} ${spec?.image}`)
      .sort()
      .join(", ");
    const wanted = `${WEB} ${web}, ${WEB} ${web}, ${WORKER} ${worker}`;
    return running === wanted ? whyNotConverged(this.#world) : `${running} run instead of ${wanted}`;
  }
}
