// Reasons other than traffic that keep a service awake: deployments, updates, commands, jobs and dependents.
import { type Millis, maxOf } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import { isRollingOut } from "@creel/shared/kinds/rollout";
import { hasChangedDuringSleep, SLEEPS, WAKE_LEASES } from "@creel/shared/kinds/sleep";
import { Progress } from "../../../diagnostics/causes/progress.ts";
import { lacksFirstTask, mayStillBeRunning } from "../../../orchestration/loops/jobs/run.ts";
import { isWokenByJob, sleepsEndedBy, wantedReplicas } from "../../../state/feature-state/mod.ts";
import { mountsData } from "../../../state/locations/directories.ts";
import { isActive } from "../../../state/locations/mod.ts";
import { isJob, isLive, isUpdating, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { isStopped } from "./phases.ts";
import { isSite, type Sleeper } from "./sleepers.ts";

/** Evaluates those reasons for one store view. */
export class WakeReasons {
  readonly #view: StoreView;
  /** The stacks with a deployment under way. */
  readonly #deploying = new Set<string | undefined>();
  /** When a deployment last changed each stack. */
  readonly #deployedAt = new Map<string | undefined, Millis>();
  /** Why a deployment wakes a service, by its id. */
  readonly #deployed = new Map<string, string>();
  /** The jobs that run or are about to. */
  readonly #jobs: Service[];

  constructor(view: StoreView) {
    this.#view = view;
    for (const deployment of view.list(DEPLOYMENTS)) {
      const { stack, number, endedAt, changes } = deployment;
      if (changes.length > 0)
        this.#deployedAt.set(stack, Math.max(endedAt, this.#deployedAt.get(stack) ?? 0));
      if (hasEnded(deployment)) continue;
      this.#deploying.add(stack);
      for (const { id } of sleepsEndedBy(view, deployment))
        this.#deployed.set(id, `deployment ${number} of ${stack} needs it`);
    }
    const jobs = view.services().filter(isJob);
    this.#jobs = jobs.filter(
      (job) => view.recordsOfService(job.id).some(isLive) || lacksFirstTask(view, job),
    );
  }

  /** Whether a deployment or an update is supervising the service's tasks. */
  isBeingChanged(service: Service): boolean {
    return isUpdating(service) || this.#deploying.has(stackOf(service));
  }

  /** The reason to wake the service for a user's change, if any. Applies even after a failed wake. */
  byChange({ service }: Sleeper): string | undefined {
    const sleep = this.#view.of(SLEEPS).get(service.id);
    if (sleep && hasChangedDuringSleep(sleep, service)) return "it was updated";
    if (isRollingOut(this.#view, service.id)) return "it is on probation";
    return this.#deployed.get(service.id) ?? (isUpdating(service) ? "it is being updated" : undefined);
  }

  /** The reason to wake the service for a command, a dependent or a job, if any. */
  byOthers(sleeper: Sleeper): string | undefined {
    const { service } = sleeper;
    if (this.#isLeased(sleeper)) return "a command uses it";
    const user = this.#activeCompanion(sleeper) ?? this.#activeDependent(sleeper);
    if (user) return `${user.service.spec.name} needs it`;
    const job = this.#jobs.find((each) => isWokenByJob(this.#view, service, each));
    return job && `job ${job.spec.name} may need it`;
  }

  #activeDependent(sleeper: Sleeper): Sleeper | undefined {
    // the sites of a preview stop together, whichever depends on which
    if (sleeper.companions.length > 0 && !isStopped(this.#view, sleeper)) return undefined;
    return sleeper.dependents.find((each) => !isStopped(this.#view, each));
  }

  /**
   * A service of the same preview that requires this site to be awake. Two awake sites do not count, since they doze together.
   */
  #activeCompanion({ service, companions }: Sleeper): Sleeper | undefined {
    const sleeps = this.#view.of(SLEEPS);
    return companions.find((other) => {
      if (this.#isLeased(other) || this.byChange(other)) return true;
      if (!isSite(other) || !sleeps.get(service.id)) return false;
      const sleep = sleeps.get(other.service.id);
      // two sites that keep failing must not wake each other for ever
      return !sleep || ((sleep.phase === "due" || sleep.phase === "starting") && !sleep.failure);
    });
  }

  #isLeased({ service }: Sleeper): boolean {
    return this.#view.of(WAKE_LEASES).get(service.id) !== undefined;
  }

  /** The time of an awake service's last start or change. Undefined while it must stay awake. */
  stableSince(sleeper: Sleeper): Millis | undefined {
    const view = this.#view;
    const { service, companions } = sleeper;
    const dependents = companions.length > 0 ? [] : sleeper.dependents;
    if (this.byChange(sleeper) || this.byOthers(sleeper) || this.isBeingChanged(service)) return undefined;
    if (dependents.some((each) => this.#hasTasks(each)) || this.#hasOperation(service)) return undefined;
    // Use an infinite time, so that an earlier leader's clock cannot affect readiness.
    const progress = new Progress(view, service, Number.POSITIVE_INFINITY);
    // An unhealthy service stays awake: sleep would hide the problem, and after a paused update it would wake with the failed
    // version.
    const isHealthy = progress.readyFor(0) >= wantedReplicas(view, service) && progress.outdated.length === 0;
    if (!isHealthy) return undefined;
    return maxOf(
      progress.tasks.map(({ runningSince }) => runningSince),
      Math.max(service.meta?.updatedAt ?? 0, this.#deployedAt.get(stackOf(service)) ?? 0),
    );
  }

  #hasTasks({ service }: Sleeper): boolean {
    const view = this.#view;
    return view.recordsOfService(service.id).some((task) => mayStillBeRunning(view, task));
  }

  /** A backup may run a command in a task, and a move waits for the tasks to start. */
  #hasOperation({ id }: Service): boolean {
    const view = this.#view;
    const names = view
      .list(OPERATIONS)
      .filter((operation) => isActive(operation) && operation.phase > Phase.PHASE_WAITING)
      .flatMap(({ volumes }) => volumes.map(({ name }) => name));
    return names.some((name) => view.recordsOfService(id).some((task) => mountsData(view, task, name)));
  }
}
