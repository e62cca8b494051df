import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasLeft, isPerNode, type StoreView } from "../../state/store/mod.ts";
import { meets } from "./constraints.ts";
import { fitsPlatform, platformsOf, platformsText } from "./platform.ts";
import { constraintsOf } from "./requirements.ts";

/** Why a global service or job has no task on any node. */
export interface Unfit {
  /**
   * True if nodes match its constraints but not its platforms. Waiting for a node that matches the constraints is not an error.
   */
  isPlatformMismatch: boolean;
  text: string;
}

/**
 * Returns undefined if any node fits, even a down or drained one, and for replicated services, whose pending tasks carry the
 * error.
 */
export function unfitOf(view: StoreView, service: Service): Unfit | undefined {
  if (!isPerNode(service)) return undefined;
  const { task } = service.spec;
  const constraints = constraintsOf(task) ?? [];
  const matching = view.nodes().filter((node) => !hasLeft(node) && constraints.every((c) => meets(node, c)));
  if (matching.length === 0) {
    const text = `no node meets ${task.placement?.constraints.join(" and ")}`;
    return constraints.length > 0 ? { isPlatformMismatch: false, text } : undefined;
  }
  const needed = platformsOf(task);
  // a node that has not connected yet may turn out to fit
  const present = matching.flatMap(({ description }) => description?.platform ?? []);
  if (present.length < matching.length || present.some((each) => fitsPlatform(needed, each)))
    return undefined;
  const needsLevel = needed.some(({ variant }) => variant);
  const shown = needsLevel ? present : present.map(({ os, architecture }) => ({ os, architecture }));
  const text = `no node fits: it needs ${platformsText(needed)}, and its nodes are ${platformsText(shown)}`;
  return { isPlatformMismatch: true, text };
}
