// What keeps a service awake, besides its requests.
import { type Millis, maxOf } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { isRollingOut } from "@creel/shared/kinds/rollout";
import { hasChangedIn, SLEEPS } from "@creel/shared/kinds/sleep";
import { isFolder } from "@creel/shared/volume-mounts";
import { Progress } from "../../causes/progress.ts";
import { mountsFolder } from "../../locations/folder-homes.ts";
import { dataVolumes, isActive } from "../../locations/mod.ts";
import { lacksFirstTask } from "../../loops/jobs/run.ts";
import {
  isDown,
  isJob,
  isLive,
  isUpdating,
  occupiesNode,
  type StoreView,
  sleepsEndedBy,
  stackOf,
  wantedReplicas,
} from "../../store/mod.ts";
import type { Sleeper } from "./sleepers.ts";

/** What the cluster needs of its sleepers at one moment. */
export class Needs {
  readonly #view: StoreView;
  /** The stacks with a deployment under way. */
  readonly #deploying = new Set<string | undefined>();
  /** When each stack was last changed by one. */
  readonly #deployedAt = new Map<string | undefined, Millis>();
  /** Why a deployment wakes a service, by its id. */
  readonly #deployed = new Map<string, string>();
  /** A job that runs or is about to, by its stack. */
  readonly #jobs = new Map<string | undefined, Service>();

  constructor(view: StoreView) {
    this.#view = view;
    for (const deployment of view.of(DEPLOYMENTS).list()) {
      const { stack, number, endedAt, changes } = deployment;
      if (changes.length > 0)
        this.#deployedAt.set(stack, Math.max(endedAt, this.#deployedAt.get(stack) ?? 0));
      if (hasEnded(deployment)) continue;
      this.#deploying.add(stack);
      for (const { id } of sleepsEndedBy(view, deployment))
        this.#deployed.set(id, `deployment ${number} of ${stack} needs it`);
    }
    for (const service of view.services()) {
      const stack = isJob(service) ? stackOf(service) : undefined;
      if (
        stack !== undefined &&
        (view.recordsOfService(service.id).some(isLive) || lacksFirstTask(view, service))
      )
        this.#jobs.set(stack, service);
    }
  }

  /** Whether a deployment or an update judges the service's tasks. */
  isBeingChanged(service: Service): boolean {
    return isUpdating(service) || this.#deploying.has(stackOf(service));
  }

  /** Why a change by a user wakes the service, also after a failed wake. */
  byChange({ service }: Sleeper): string | undefined {
    const sleep = this.#view.of(SLEEPS).get(service.id);
    if (sleep && hasChangedIn(sleep, service)) return "it was updated";
    if (isRollingOut(this.#view, service.id)) return "it is on probation";
    return this.#deployed.get(service.id) ?? (isUpdating(service) ? "it is being updated" : undefined);
  }

  /** Why another service wakes it. */
  byOthers({ service, dependents }: Sleeper): string | undefined {
    const awake = dependents.find((each) => !this.#isStopped(each));
    if (awake) return `${awake.service.spec.name} needs it`;
    const job = dependents.length > 0 ? this.#jobs.get(stackOf(service)) : undefined;
    return job && `job ${job.spec.name} may need it`;
  }

  /** Since when an awake service has been left alone, as far as the store knows; undefined while it must not fall asleep. */
  calmSince(sleeper: Sleeper): Millis | undefined {
    const view = this.#view;
    const { service, dependents } = sleeper;
    if (this.byChange(sleeper) || this.byOthers(sleeper) || this.isBeingChanged(service)) return undefined;
    if (dependents.some((each) => this.#hasTasks(each)) || this.#hasOperation(service)) return undefined;
    // whatever the clock of an earlier leader has said
    const progress = new Progress(view, service, Number.POSITIVE_INFINITY);
    // Sleep would hide what is wrong with it. And after a paused update, it would wake with the version that has failed.
    const isWell = progress.readyFor(0) >= wantedReplicas(view, service) && progress.outdated.length === 0;
    if (!isWell) return undefined;
    return maxOf(
      progress.tasks.map(({ runningSince }) => runningSince),
      Math.max(service.meta?.updatedAt ?? 0, this.#deployedAt.get(stackOf(service)) ?? 0),
    );
  }

  #isStopped({ service }: Sleeper): boolean {
    const phase = this.#view.of(SLEEPS).get(service.id)?.phase;
    return phase === "asleep" || phase === "failed";
  }

  #hasTasks({ service }: Sleeper): boolean {
    const view = this.#view;
    return view
      .recordsOfService(service.id)
      .some((task) => occupiesNode(task) && !isDown(view.node(task.nodeId)));
  }

  /** A backup may run a command in a task, and a move waits for the tasks to start. */
  #hasOperation({ id }: Service): boolean {
    const view = this.#view;
    const names = view
      .of(OPERATIONS)
      .list()
      .filter((operation) => isActive(operation) && operation.phase > Phase.PHASE_WAITING)
      .flatMap(({ volumes }) => volumes.map(({ name }) => name));
    return names.some((name) =>
      view
        .recordsOfService(id)
        .some((task) => (isFolder(name) ? mountsFolder(task, name) : dataVolumes(view, task).includes(name))),
    );
  }
}
