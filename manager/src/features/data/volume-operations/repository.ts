// Repository operations that run on a manager: backing up the cluster state and pruning old backups.

import { isCreelError } from "@creel/shared";
import { type Prune, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS } from "@creel/shared/kinds/backups";
import { contentOf, DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { hostnameOf } from "@creel/shared/node-name";
import { isPreview } from "../../../state/feature-state/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { PRUNE_RECORD, requireConfig, STATE_SERIES } from "../../volume-inventory/backup-settings.ts";
import { backedUpInstances } from "../../volume-inventory/instances.ts";
import { detectDuplicateCluster, writerOf } from "../../volume-inventory/recovery.ts";
import { pickBackupManager } from "../../volume-inventory/steps.ts";
import { recentListing } from "../backups/lineage/evidence.ts";
import { rewoundInstances } from "../backups/lineage/rewinds.ts";
import { instancesOfUnknownOrigin } from "../backups/lineage/unknown-origin.ts";
import { stateDigest } from "../backups/schedule.ts";
import { surveyNodes } from "../backups/survey.ts";
import { type OperationContext, type OperationOutcome, permanentError } from "./context.ts";

/** Backs up the state with the images of its services and of the deployments in their history. */
export async function backUpState(work: OperationContext): Promise<OperationOutcome> {
  const { view } = work;
  const node = pickBackupManager(view);
  const [clusterId, writer] = [view.cluster().id, writerOf(view)];
  const as = RepositorySnapshot.fromPartial({
    series: STATE_SERIES,
    hostname: hostnameOf(node),
    clusterId,
    writer,
  });
  const { formerKeyIds: ids } = requireConfig(view);
  const wanted = imagesOf(view);
  const stored = await work.step(node.id, { $case: "backUpState", value: { as, images: wanted } });
  const { snapshots, images } = stored;
  const last = snapshots[0]!;
  const before = view.of(BACKUP_RECORDS).get(STATE_SERIES);
  const had = new Set([...(before?.images ?? []), ...(before?.lostImages ?? [])]);
  const lostImages = wanted.filter((image) => had.has(image) && !images.includes(image));
  const { anonymous } = await surveyNodes(work.context.peers, view);
  const records = new Map([
    [STATE_SERIES, { last, images, lostImages, anonymous, covers: stateDigest(view) }],
  ]);
  const message = `backed up as ${last.id.slice(0, 8)}, ${stored.message || "with the images that may be in no registry"}`;
  try {
    await checkPassword(work);
    if (ids.length === 0) return { records, message };
    const { appendOnly } = await work.step(node.id, { $case: "removeKeys", value: { ids } });
    const note = appendOnly
      ? `the repository does not allow deletes, so the old password works until you remove the keys ${ids.join(" ")}`
      : "the old password no longer opens the repository";
    const config: OperationOutcome["config"] = ({ formerKeyIds }) => ({
      formerKeyIds: formerKeyIds.filter((id) => !ids.includes(id)),
    });
    return { records, message: `${message}; ${note}`, config };
  } catch (error) {
    return { records, message, error };
  }
}

/** Throws unless the password that encrypts the cluster's state also opens the repository: a recovery needs one for both. */
export async function checkPassword(work: OperationContext): Promise<void> {
  const { repository, password } = requireConfig(work.view);
  const kind = { $case: "openRepository", value: { userPassword: "", formerPassword: "" } } as const;
  await work
    .step(pickBackupManager(work.view).id, kind, { ...repository, password, keyId: "" })
    .catch((error: unknown) => {
      if (!isCreelError(error, "repository_password_wrong")) throw error;
      throw permanentError(
        "the password that encrypts the cluster's state does not open the repository, so a recovery would fail: set the repository's password with creel backup password",
      );
    });
}

/** What a prune may remove. A series keeps all its backups if the latest is in doubt, or may be of older data. */
export function pruneRequest(view: StoreView, unchecked: string[] = []): Prune {
  const { keep, keepAll } = requireConfig(view);
  const spared = view
    .list(BACKUP_RECORDS)
    .flatMap(({ id, shrink, verifyFailure, lostImages }) =>
      shrink || verifyFailure || lostImages.length > 0 ? id : [],
    )
    .concat(
      unchecked,
      [...rewoundInstances(view), ...instancesOfUnknownOrigin(view)].map(({ instance }) => instance.series),
    );
  return { clusterId: view.cluster().id, keep: keepAll ? undefined : keep, writer: writerOf(view), spared };
}

/** Applies the retention, and looks for another cluster with this id. */
export async function prune(work: OperationContext): Promise<OperationOutcome> {
  const unchecked = await lookForRewinds(work);
  const { view } = work;
  const { keepAll } = requireConfig(view);
  const value = pruneRequest(view, unchecked);
  const { id } = pickBackupManager(view);
  const { snapshots, appendOnly } = await work.step(id, { $case: "prune", value });
  const records = new Map([
    [PRUNE_RECORD, { twin: detectDuplicateCluster(view, snapshots, work.context.clock.now()) }],
  ]);
  if (!appendOnly)
    return {
      records,
      message: keepAll
        ? "all are kept, as the retention is off"
        : "removed the backups outside the retention policy",
    };
  const config = () => ({ keepAll: true });
  return { records, message: "the repository does not allow deletes, so the retention is off", config };
}

/** Compares all data with the repository. Returns the series whose data could not be read. */
async function lookForRewinds(work: OperationContext): Promise<string[]> {
  const listing = await recentListing(work.context);
  const unchecked: string[] = [];
  for (const instance of backedUpInstances(work.view).filter(({ state }) => state === "present"))
    await work.checkLineage([instance], { listing }).catch(() => unchecked.push(instance.series));
  return unchecked;
}

function imagesOf(view: StoreView): string[] {
  const deployed = view
    .list(DEPLOYMENTS)
    .flatMap(({ content }) => contentOf(view, content).services.map(({ spec }) => spec));
  const specs = [...view.services().flatMap(({ spec, previousSpec }) => [spec, previousSpec]), ...deployed];
  const lasting = specs.filter((spec) => !isPreview(view, stackOf({ spec })));
  return [...new Set(lasting.flatMap((spec) => spec?.task?.container?.image ?? []))].sort();
}
