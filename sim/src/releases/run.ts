import { isCreelError } from "@creel/shared";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isHolding } from "@creel/shared/kinds/canary";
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
/** Every third release is a canary, which is promoted once it has had its share for a while. */
const CANARY = { every: 3, percent: 10, holdMs: 30_000 };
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
      const percent = number % CANARY.every === 0 ? CANARY.percent : undefined;
      const deployment = await this.#deploy(release, Math.max(end - world.time.now, 0) + TIMEOUT_MS, percent);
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
  async #deploy(
    release: Release,
    timeoutMs: number,
    canaryPercent?: number,
  ): Promise<Deployment | undefined> {
    const world = this.#world;
    const text = releaseText(release);
    const end = world.time.now + timeoutMs;
    let promoteAt: number | undefined;
    for (let askAt = 0; world.time.now < end && world.failure === undefined; await world.advance(STEP_MS)) {
      const found = this.#deploymentOf(text);
      if (found && hasEnded(found)) {
        world.trace.log("user", `deployment ${found.number} of ${text}: ${found.state} ${found.error}`);
        if (found.state === "completed") this.#current = release;
        if (found.state === "completed" && !isGood(release)) world.fail(`${text} was called a success`);
        return found;
      }
      if (isHolding(found)) {
        promoteAt ??= world.time.now + CANARY.holdMs;
        if (world.time.now < promoteAt) this.#checkCanary(release);
        else if (world.time.now >= askAt) {
          askAt = world.time.now + RETRY_MS;
          const value = { stack: STACK, author: "", number: 0 };
          void this.#send(`promote ${text}`, { $case: "promoteCanary", value });
        }
      }
      if (found || world.time.now < askAt) continue;
      askAt = world.time.now + RETRY_MS;
      void this.#send(`deploy ${text}`, { $case: "deploy", value: { ...deployOf(release), canaryPercent } });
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

  /** Until the promotion, the new version has one replica, and the worker waits. */
  #checkCanary({ worker }: Release): void {
    const world = this.#world;
    const view = world.view();
    const web = view?.serviceByName(WEB);
    if (!view || !web || !isHolding(deploymentsOf(view, STACK).at(-1))) return;
    const wanted = view
      .recordsOfService(web.id)
      .filter(({ desiredState }) => desiredState <= TaskState.TASK_STATE_RUNNING);
    const slots = new Set(
      wanted.filter(({ specVersion }) => specVersion === web.specVersion).map(({ slot }) => slot),
    );
    if (slots.size > 1) world.fail(`a canary of ${CANARY.percent}% has ${slots.size} replicas`);
    if (view.serviceByName(WORKER)?.spec.task.container.image === worker)
      world.fail("the worker was updated before the promotion");
  }

  async #send(description: string, kind: ControlRequest["kind"]): Promise<void> {
    const world = this.#world;
    const machine = world.pick(world.managers());
    if (!machine?.manager) return;
    world.trace.log("user", `to ${machine.name}: ${description}`);
    try {
      await machine.manager.control({ kind });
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
