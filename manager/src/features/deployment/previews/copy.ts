// Seeds a preview from another stack's backups by restoring them into its volumes. Its deployments wait for the restore.

import { CreelError, invalid, isNonEmpty, type Millis } from "@creel/shared";
import { timeText } from "@creel/shared/cron";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { Service, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { OpenPreview, Preview } from "@creel/shared/gen/cluster/v1/previews.ts";
import { Operation, Phase, type RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { previewOf, previewSettings } from "@creel/shared/kinds/previews";
import { createdPaths } from "@creel/shared/kinds/stack-record";
import { factsIn } from "@creel/shared/service-facts";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import { isActive } from "../../../state/locations/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { checkRestore } from "../../data/backups/restore.ts";
import { instancesNamed, recordedInstances } from "../../volume-inventory/instances.ts";
import { assignOperationIds } from "../../volume-inventory/operations.ts";
import { chooseTarget } from "../../volume-inventory/targets.ts";

interface CopyProposal {
  preview: Preview;
  writes: ObjectWrite[];
  notes: string[];
}

/** Only a preview without services is seeded. */
const wantsCopy = (view: StoreView, { stack, copyFrom }: OpenPreview): boolean =>
  copyFrom !== "" && view.servicesOfStack(stack).length === 0;

/** Throws unless an admin has allowed this preview prefix to copy the stack's backups. */
export function checkMayCopy(view: StoreView, request: OpenPreview): void {
  const { prefix, copyFrom: stack } = request;
  const isAllowed = previewSettings(view).copies.some(
    (each) => each.prefix === prefix && each.stack === stack,
  );
  if (wantsCopy(view, request) && !isAllowed) throw new CreelError("preview_copy_denied", { prefix, stack });
}

/** If the request has `copyFrom`, builds the restore of the volumes that do not exist yet. */
export function copyFor(
  view: StoreView,
  preview: Preview,
  request: OpenPreview,
  specs: ServiceSpec[],
  now: Millis,
): CopyProposal {
  checkMayCopy(view, request);
  const earlier = view.of(OPERATIONS).get(preview.copyOperation);
  if (earlier && isActive(earlier) && isCopyOf(earlier, preview)) return { preview, writes: [], notes: [] };
  const none: CopyProposal = { preview: { ...preview, copyOperation: "" }, writes: [], notes: [] };
  if (!wantsCopy(view, request)) return none;
  const uses = specs
    .flatMap((spec) => spec.task.container.mounts.filter(isNamedVolume).map((mount) => ({ spec, mount })))
    .filter(({ mount }) => mount.source.startsWith(`${preview.id}_`) && !view.volume(firstVolume(mount)));
  const volumes = [...Map.groupBy(uses, ({ mount }) => firstVolume(mount))].map(([name, users]) => ({
    name,
    nodeId: "",
    services: users.map(({ spec }) => Service.fromPartial({ id: spec.name, spec })),
    snapshot: users.map(({ spec, mount }) => lastBackup(view, request.copyFrom, spec, mount)).find(Boolean),
  }));
  const copied = volumes.flatMap(({ snapshot, ...volume }) => (snapshot ? [{ ...volume, snapshot }] : []));
  if (!isNonEmpty(copied)) {
    if (volumes.length === 0 || preview.copiedVolumes.some((name) => view.volume(name))) return none;
    const message = `stack ${request.copyFrom} has no backup of the preview's volumes on this cluster: make one with creel backup run, or leave out copy_from`;
    throw new CreelError("no_such_backup", { message });
  }
  const restore = Operation.fromPartial({
    kind: "restore",
    volumes: copied.map(({ name, snapshot }) => ({ name, snapshot })),
    snapshot: copied[0].snapshot,
    unplanned: true,
    toNodeId: chooseTarget(view, copied, now),
  });
  checkRestore(view, restore, copied[0].snapshot, now);
  const {
    ids: [copyOperation = ""],
    writes,
  } = assignOperationIds(view, [restore], now);
  const copiedVolumes = [...new Set([...preview.copiedVolumes, ...copied.map(({ name }) => name)])];
  const notes = volumes.map(({ name, snapshot }) =>
    snapshot
      ? `volume ${name} starts as a copy of the backup of ${snapshot.volume} from ${timeText(snapshot.time)}${snapshot.base?.chainId ? ", with its WAL" : ""}`
      : `volume ${name} starts empty: stack ${request.copyFrom} has no backup of it`,
  );
  return { preview: { ...preview, copyOperation, copiedVolumes }, writes, notes };
}

/** The volume that a mount gives the first replica. */
const firstVolume = ({ source }: Mount): string => source.replace(/\{\{ ?\.Task\.Slot ?\}\}/g, "1");

/** The last backup of the matching service's writable mount in the source stack. Read-only mounts may belong to another stack. */
function lastBackup(
  view: StoreView,
  stack: string,
  spec: ServiceSpec,
  { target, subpath }: Mount,
): RepositorySnapshot | undefined {
  const services = view
    .servicesOfStack(stack)
    .filter((each) => factsIn(each.spec.labels).runOf === undefined);
  const aliasesOf = ({ task }: ServiceSpec) => task.networks.flatMap(({ aliases }) => aliases);
  // a long name is shortened, but its key in the compose file is an alias too
  const service =
    services.find((each) => each.spec.name === stack + spec.name.slice(stackOf({ spec })?.length)) ??
    services.find((each) => aliasesOf(each.spec).some((alias) => aliasesOf(spec).includes(alias)));
  const isCopied = (mount: Mount) =>
    isNamedVolume(mount) || createdPaths(view, stack).some(({ nodePath }) => nodePath === mount.source);
  const mount = service?.spec.task.container.mounts.find(
    (each) => isCopied(each) && !each.readOnly && each.target === target && each.subpath === subpath,
  );
  if (!mount) return undefined;
  return (isNamedVolume(mount) ? recordedInstances : instancesNamed)(view, firstVolume(mount))
    .map(({ series }) => view.of(BACKUP_RECORDS).get(series)?.last)
    .find(Boolean);
}

/** Checks the volumes, because operation ids are reused once all operations are deleted. */
const isCopyOf = ({ volumes }: Operation, { copiedVolumes }: Preview): boolean =>
  volumes.some(({ name }) => copiedVolumes.includes(name));

/** Whether a deployment of the stack has to wait for the copy. Throws if that has failed. */
export function awaitsCopy(view: StoreView, stack: string): boolean {
  const preview = previewOf(view, stack);
  const operation = preview && view.of(OPERATIONS).get(preview.copyOperation);
  if (!operation || !isCopyOf(operation, preview)) return false;
  if (operation.phase === Phase.PHASE_FAILED)
    throw invalid(`the backups could not be copied: ${operation.message}`);
  return isActive(operation);
}
