import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasLeft, isPerNode, type StoreView } from "../../state/store/mod.ts";
import { meets } from "./constraints.ts";
import { fitsPlatform, platformsOf, platformsText } from "./platform.ts";
import { constraintsOf } from "./requirements.ts";

/** Why a global service or job has no task on any node. */
export interface Unfit {
  /** It is meant for nodes that cannot run it. Otherwise it waits for a node that meets its constraints, which is no fault. */
  isFault: boolean;
  text: string;
}

/** Undefined if a node fits, also one that is down or drained, and for replicas: their tasks tell that themselves. */
export function unfitOf(view: StoreView, service: Service): Unfit | undefined {
  if (!isPerNode(service)) return undefined;
  const { task } = service.spec;
  const constraints = constraintsOf(task) ?? [];
  const meant = view.nodes().filter((node) => !hasLeft(node) && constraints.every((c) => meets(node, c)));
  if (meant.length === 0) {
    const text = `no node meets ${task.placement?.constraints.join(" and ")}`;
    return constraints.length > 0 ? { isFault: false, text } : undefined;
  }
  const needed = platformsOf(task);
  // a node that has not connected yet may turn out to fit
  const present = meant.flatMap(({ description }) => description?.platform ?? []);
  if (present.length < meant.length || present.some((each) => fitsPlatform(needed, each))) return undefined;
  const text = `no node fits: it needs ${platformsText(needed)}, and its nodes are ${platformsText(present)}`;
  return { isFault: true, text };
}
