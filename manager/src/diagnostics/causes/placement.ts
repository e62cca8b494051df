import { plural } from "@creel/shared/amounts";
import { Availability, type Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { awaitedTasks } from "../../orchestration/loops/successors.ts";
import { type Explanation, explainTask, type Rejection } from "../../orchestration/scheduler/mod.ts";
import {
  hasFailedDisk,
  isPaused,
  isUnreported,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { nodeName } from "../../state/task-texts.ts";

const NAMES_SHOWN = 3;

/** Why no node can run a task, in one line: for each filter, the nodes it excludes and what they lack. */
export function unplacedText(view: StoreView, task: TaskRecord, now: number): string {
  const explanation = explainTask(view, task.toTask(), now, awaitedTasks(view, task));
  const { fitting, nodes, refused } = explanation;
  if (fitting[0]) return `${fitting[0].hostname} can run it now`;
  if (nodes === 0) return "the cluster has no nodes";
  return refused.map((each) => describeRejection(view, explanation, each)).join("; ");
}

function describeRejection(view: StoreView, { nodes }: Explanation, refused: Rejection): string {
  const share = `${refused.nodes.length} of ${plural(nodes, "node")}`;
  if (refused.filter !== "ready") return `${share}: ${heading(refused)}${refused.text}`;
  const byState = Map.groupBy(refused.nodes, ({ id }) => unavailableText(view.node(id)));
  const texts = [...byState].map(([state, same]) => {
    const names = shortList(same.map(({ id }) => nodeName(view, id)));
    return `${names} ${same.length > 1 ? pluralize(state) : state}`;
  });
  return `${share}: ${texts.join(", ")}`;
}

function heading({ filter, shortages }: Rejection): string {
  if (filter !== "resources") return "";
  return `not enough ${shortages.map(({ resource }) => (resource === "cpu" ? "CPU" : resource)).join(" and ")}: `;
}

/** Why a node accepts no new tasks, such as "is drained"; empty if it does. */
export function unavailableText(node: Node | undefined): string {
  const state = node?.status?.state ?? NodeState.NODE_STATE_UNKNOWN;
  if (state === NodeState.NODE_STATE_DOWN) return "is down";
  if (state === NodeState.NODE_STATE_DISCONNECTED) return "is disconnected";
  if (isUnreported(node)) return "has not reported yet";
  if (state !== NodeState.NODE_STATE_READY) return "has not connected yet";
  if (node?.status?.shuttingDown) return "is shutting down";
  if (hasFailedDisk(node)) return "has a failed disk";
  if (node?.spec?.availability === Availability.AVAILABILITY_DRAIN) return "is drained";
  return isPaused(node) ? "is paused" : "";
}

function pluralize(state: string): string {
  return state.replace(/^is /, "are ").replace(/^has /, "have ");
}

/** The first few names, and how many more there are. */
export function shortList(names: string[]): string {
  const more = names.length - NAMES_SHOWN;
  return more > 0 ? `${names.slice(0, NAMES_SHOWN).join(", ")} and ${more} more` : names.join(", ");
}
