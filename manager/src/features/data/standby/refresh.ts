// One refresh of a standby copy.

import { messageOf } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { fitsSpec } from "../../../orchestration/scheduler/mod.ts";
import { replacementOf } from "../../../state/locations/mod.ts";
import { hasFailedDisk, isDown, isDrained, type StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { chooseTarget } from "../../volume-inventory/targets.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { currentCopy, type StandbyGroup } from "./groups.ts";
import { blankCopy, prepareStandby, runStandbyStep, transferGeneration, updateStandbyCopy } from "./steps.ts";

/** How long a standby node may be down before another is chosen. Long enough for a reboot. */
const REPLACE_AFTER_MS = 5 * 60_000;

/**
 * Updates the group's copy, or records the error. `isLast` marks the final copy before a shutdown, which cancels a running
 * refresh.
 */
export async function refresh(
  context: ControllerContext,
  group: StandbyGroup,
  isLast = false,
): Promise<void> {
  const blank = blankCopy(context, group.instances);
  let copy = currentCopy(context.view(), group) ?? blank;
  try {
    if (isLast) copy = await updateStandbyCopy(context, copy, {});
    else if (needsNode(context, copy, group))
      copy = await updateStandbyCopy(context, blank, { nodeId: chooseNode(context, group) });
    const prepared = await prepareStandby(context, copy);
    copy = prepared.copy;
    const transfer = await transferGeneration(context, copy, group.instances, {
      capacity: prepared.capacity,
    });
    if (!transfer) return isLast ? undefined : await refresh(context, group);
    // A restore may have been planned from the current generation meanwhile, so do not replace it.
    if (copy.sources.some(({ name }) => replacementOf(context.view(), name))) return;
    copy = await updateStandbyCopy(context, copy, { ...transfer.change, error: "" }, transfer.writes);
    if (isLast) return;
    if (transfer.change.generation) await runStandbyStep(context, copy.nodeId, { action: "prune", copy });
    const prefetch = [...new Set(group.instances.flatMap(({ services }) => services))].map(
      ({ spec }) => spec.task.container,
    );
    await runStandbyStep(context, copy.nodeId, { action: "prefetch", copy, prefetch });
  } catch (error) {
    // the receiving node knows the source only by its id
    const text = messageOf(error).replaceAll(group.nodeId, nodeName(context.view(), group.nodeId));
    const isKept = copy.meta && !context.view().of(STANDBY_COPIES).get(copy.id);
    if (text !== copy.error && !isKept) await updateStandbyCopy(context, copy, { error: text });
  }
}

function needsNode(
  { view, clock }: ControllerContext,
  { nodeId }: StandbyCopy,
  group: StandbyGroup,
): boolean {
  const node = view().node(nodeId);
  if (!node || isDrained(node) || hasFailedDisk(node)) return true;
  if (isDown(node)) return clock.now() > (node.status?.since ?? 0) + REPLACE_AFTER_MS;
  return !fits(group, node) && !isPinned(view(), group);
}

/** A service that is pinned to its node gets a copy too, which can be restored once its constraints are changed. */
function chooseNode({ view, clock }: ControllerContext, group: StandbyGroup): string {
  const [first, ...rest] = group.instances;
  const needs = (each: VolumeInstance): VolumeInstance =>
    isPinned(view(), group) ? { ...each, services: [] } : each;
  return chooseTarget(view(), [needs(first), ...rest.map(needs)], clock.now());
}

function isPinned(view: StoreView, group: StandbyGroup): boolean {
  return !view.nodes().some((node) => node.id !== group.nodeId && fits(group, node));
}

function fits({ instances }: StandbyGroup, node: Node): boolean {
  return instances.every(({ services }) => services.every(({ spec }) => fitsSpec(spec.task, node)));
}
