import { dropOldest, type Millis, messageOf } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, OPERATIONS, REWINDS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { Controller, ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { replacementOf } from "../../../../state/locations/mod.ts";
import { acceptsTraffic, type ChangeSet, hasChangesOf, type StoreView } from "../../../../state/store/mod.ts";
import { configIn } from "../../../volume-inventory/backup-settings.ts";
import { allInstances } from "../../../volume-inventory/instances.ts";
import type { Listing } from "../../../volume-inventory/steps.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";
import { checkLineage } from "./check.ts";
import { recentListing } from "./evidence.ts";
import { rewindId, rewoundInstances } from "./rewinds.ts";
import { instancesOfUnknownOrigin } from "./unknown-origin.ts";

const RETRY_MS = 60_000;
const MAX_REMEMBERED = 10_000;

/** Looks for a rewind whenever data may have had one: its node has returned, or its tasks have restarted. */
export class RewindController implements Controller {
  /** By instance: the {@link occasionOf} its last check. */
  readonly #checked = new Map<string, string>();
  #hasCopies = false;
  #retryAt: Millis = 0;

  concerns(changes: ChangeSet): boolean {
    if (!this.#hasCopies) return hasChangesOf(changes, BACKUP_CONFIGS, STANDBY_COPIES);
    if (changes.nodes.size > 0 || hasChangesOf(changes, REWINDS, OPERATIONS, KEPT_COPIES)) return true;
    return changes.tasks
      .values()
      .some(
        ({ after }) =>
          after?.state === TaskState.TASK_STATE_RUNNING && after.spec.container.mounts.length > 0,
      );
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { view, clock, logger, propose } = context;
    const open = new Set(
      [...rewoundInstances(view()), ...instancesOfUnknownOrigin(view())].map(({ rewind }) => rewind.id),
    );
    const settled = view()
      .list(REWINDS)
      .filter(({ id }) => !open.has(id));
    if (settled.length > 0) await propose([write(settled.map(({ id }) => REWINDS.remove(id)))]);
    this.#hasCopies =
      configIn(view()) !== undefined || view().of(STANDBY_COPIES).size + view().of(KEPT_COPIES).size > 0;
    const isDue = (instance: VolumeInstance): boolean =>
      instance.state === "present" &&
      !replacementOf(view(), instance.name) &&
      this.#checked.get(rewindId(instance)) !== occasionOf(view(), instance);
    if (!this.#hasCopies || !allInstances(view()).some(isDue)) return undefined;
    if (clock.now() < this.#retryAt) return this.#retryAt;
    const fail = (error: unknown): undefined => {
      logger.info({ error: messageOf(error) }, "could not compare data with its copies");
      this.#retryAt = clock.now() + RETRY_MS;
    };
    // without the repository, the recorded copies are still compared
    const listing: Listing | undefined = await recentListing(context).catch(fail);
    const isListed = clock.now() >= this.#retryAt;
    for (const instance of allInstances(view()).filter(isDue)) {
      const occasion = occasionOf(view(), instance);
      const lineages = await checkLineage(context, [instance], { listing }).catch(fail);
      if (lineages && isListed) this.#checked.set(rewindId(instance), occasion);
    }
    dropOldest(this.#checked, MAX_REMEMBERED);
    return clock.now() < this.#retryAt ? this.#retryAt : undefined;
  }
}

/** Changes when the instance has to be checked again. */
function occasionOf(view: StoreView, instance: VolumeInstance): string {
  const { nodeId, services, name } = instance;
  const tasks = services
    .flatMap(({ id }) => view.recordsOfService(id))
    .filter((task) => task.nodeId === nodeId && acceptsTraffic(task));
  const kept = view.list(KEPT_COPIES).filter(({ originals }) => originals.includes(name));
  const hasRewind = view.of(REWINDS).get(rewindId(instance)) !== undefined;
  return [view.node(nodeId)?.status?.since, hasRewind, ...[...tasks, ...kept].map(({ id }) => id)].join();
}
