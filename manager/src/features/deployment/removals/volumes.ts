// The steps that remove a stack's volumes.
import { messageOf } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DoomedVolume, type StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { otherUsers, ownersOf, removableVolumes, staysAsKeptCopy } from "@creel/shared/owners";
import {
  createdOn,
  forgetCopies,
  isActive,
  isStoredByDriver,
  operationsIn,
  replacesData,
  stateOf,
} from "../../../state/locations/mod.ts";
import { isDown, isReady, type StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import type { Progress, Round, StepIo } from "../../base/procedures/procedure.ts";
import { discoverKeptCopies } from "../../data/kept-copies/discover.ts";
import { setAside } from "../../data/kept-copies/steps.ts";
import { replacedAt } from "../../data/volume-operations/move-and-restore.ts";
import { abortOperation } from "../../volume-inventory/operations.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";

/** How long a node may take to remove the containers that have a volume. */
const IN_USE_MS = 60_000;
const REMOVE_TIMEOUT_MS = 3_600_000;
const REPORT_MS = 15_000;

/** Cancels the moves and restores that would bring a volume back, and lets backups finish. */
export function endOperations(
  { view, procedure, data: { selection }, now }: Round<StackRemoval>,
  declared: string[] = [],
): Progress<StackRemoval> {
  const stack = procedure.subject;
  const others = otherUsers(view, stack);
  const isOwn = (name: string): boolean => {
    if (others.has(name) || selection?.kept.includes(name)) return false;
    if (selection?.limited && !selection.allowed.includes(name)) return false;
    const owners = ownersOf(view, { kind: "volume", name });
    return owners.length > 0 ? owners.includes(stack) : declared.includes(name);
  };
  const operations = operationsIn(view).filter(
    (each) => isActive(each) && each.volumes.some(({ name }) => isOwn(name)),
  );
  if (!operations[0]) return {};
  return {
    waiting: `waiting for operation ${operations[0].id}`,
    writes: operations
      .filter((each) => replacesData(each) || !selection)
      .flatMap((each) => abortOperation(each, "its stack was removed", now)),
  };
}

/** The volumes that the removal would delete now. */
export function selectedVolumes({
  view,
  procedure,
  data,
}: Round<StackRemoval>): { name: string; node: Node }[] {
  return data.selection ? removableVolumes(view, procedure.subject, data.selection).volumes : [];
}

/** Freezes the list of volumes to delete, so that volumes created later are safe. */
export function listVolumes(round: Round<StackRemoval>): Progress<StackRemoval> {
  const volumes = selectedVolumes(round).map(({ name, node }) =>
    DoomedVolume.fromPartial({ name, nodeId: node.id, createdAt: createdOn(node, name) }),
  );
  return { data: { volumes } };
}

function isReported(view: StoreView, { name, nodeId, createdAt }: DoomedVolume): boolean {
  const node = view.node(nodeId);
  return node !== undefined && createdOn(node, name) === createdAt;
}

/**
 * Deletes the volumes on their nodes, waiting for nodes that are down. The data of a kept copy first gets another name. Under
 * its own, the stack's next deployment would start on it.
 */
export async function removeVolumes(
  { view, procedure, data, now }: Round<StackRemoval>,
  { peers, signal }: StepIo,
): Promise<Progress<StackRemoval>> {
  const others = otherUsers(view, procedure.subject);
  const textOf = ({ name, nodeId }: DoomedVolume) => `volume ${name} on ${nodeName(view, nodeId)}`;
  const copies = [...view.list(KEPT_COPIES), ...discoverKeptCopies(view)];
  const isKept = ({ name, nodeId }: DoomedVolume): boolean =>
    data.selection !== undefined &&
    staysAsKeptCopy(data.selection, copies, name, nodeId) &&
    !isStoredByDriver(view, name, nodeId);
  const keptName = ({ name }: DoomedVolume) => `${name.slice(0, 200)}.${replacedAt(procedure.stepSince)}`;
  const errors: string[] = [];
  const [notes, warnings]: [string[], string[]] = [[], []];
  const remove = async (volume: DoomedVolume): Promise<DoomedVolume> => {
    const node = view.node(volume.nodeId);
    if (volume.removed || !node || !isReady(node)) return { ...volume, failingSince: 0 };
    try {
      if (isKept(volume)) {
        await setAside({ peers, signal }, node, volume.name, keptName(volume));
        warnings.push(`${textOf(volume)} stays as ${keptName(volume)}: see creel volume kept`);
      }
      const step = { $case: "removeVolume", value: volume.name } as const;
      await runVolumeStep(peers, node, step, { signal, timeoutMs: REMOVE_TIMEOUT_MS });
      if (!isKept(volume)) notes.push(`Removing ${textOf(volume)}`);
      return { ...volume, removed: true, failingSince: 0 };
    } catch (error) {
      errors.push(`failed to remove ${textOf(volume)}: ${messageOf(error)}`);
      return { ...volume, failingSince: volume.failingSince || now };
    }
  };
  const present = data.volumes.filter((each) => isReported(view, each));
  const volumes = await Promise.all(present.filter(({ name }) => !others.has(name)).map(remove));
  for (const { name } of present)
    if (others.has(name)) warnings.push(`volume ${name} stays: ${others.get(name)}`);
  const progress = { data: { volumes }, notes: notes.sort(), warnings: warnings.sort() };
  const left = volumes.filter(({ removed }) => !removed);
  if (left.length === 0) return progress;
  if (left.some(({ failingSince }) => failingSince > 0 && now > failingSince + IN_USE_MS))
    return { ...progress, failure: errors.sort().join("\n") };
  const nodes = [...new Set(left.map(({ nodeId }) => nodeName(view, nodeId)))].join(", ");
  return {
    ...progress,
    waiting: errors.sort()[0] ?? `waiting for ${nodes} to come back`,
    stalled: left.every(({ nodeId }) => isDown(view.node(nodeId))),
  };
}

/** Until a node reports a volume as gone, the next deployment would expect its data there. */
export function awaitReports(round: Round<StackRemoval>): Progress<StackRemoval> {
  const { view, procedure, data, now } = round;
  const isPending =
    now < procedure.stepSince + REPORT_MS && data.volumes.some((each) => isReported(view, each));
  return isPending ? { waiting: "waiting for the nodes to confirm" } : forgetLostVolumes(round);
}

/** Ends the records of the stack's lost volumes, as on a removed node. A new stack of its name would wait for their data. */
function forgetLostVolumes({
  view,
  procedure,
  data: { selection },
}: Round<StackRemoval>): Progress<StackRemoval> {
  if (!selection) return {};
  const others = otherUsers(view, procedure.subject);
  const used = view.of(STACK_RECORDS).get(procedure.subject)?.volumes ?? [];
  const isRemovable = (name: string): boolean =>
    (selection.declared.includes(name) || used.includes(name)) &&
    !selection.kept.includes(name) &&
    !others.has(name) &&
    (!selection.limited || selection.allowed.includes(name));
  const actions = forgetCopies(
    view,
    (name, copy) => isRemovable(name) && stateOf(view, name, copy) !== "present",
  );
  return actions.length > 0 ? { actions } : {};
}
