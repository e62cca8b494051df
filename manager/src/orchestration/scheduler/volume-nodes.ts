// The nodes that have a volume's data, and the advice for a task that cannot get to it.
import { isNonEmpty } from "@creel/shared";
import type { Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  createdOn,
  failsOver,
  forgottenMoveAdvice,
  hasUnreportedVolumes,
  isExternal,
  restoreOffer,
  stateOf,
} from "../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../state/store/mod.ts";
import type { DataNodes } from "./requirements.ts";

/** The nodes that have these copies; the text says what to do if none of them can be used. */
export function toDataNodes(view: StoreView, name: string, copies: VolumeCopy[]): DataNodes {
  const present = copies.filter((copy) => stateOf(view, name, copy) === "present");
  const ids = new Set(present.map(({ nodeId }) => nodeId));
  if (!isNonEmpty(present)) return { ids, text: missingText(view, name, copies[0]!) };
  const advice = failsOver(view, name, present[0])
    ? "it has automatic failover (see creel failover ls)"
    : `start it; if the machine is lost, ${remedies(name, restoreOffer(view, name, present[0]))}`;
  const remedy = present.every(({ nodeId }) => isDown(view.node(nodeId))) ? `, which is down: ${advice}` : "";
  return {
    ids,
    text: `the data of volume ${name} is on ${present.map((c) => c.hostname).join(", ")}${remedy}`,
  };
}

/** For a volume that no node reports: the nodes that may have it all the same. Undefined if the task may create it. */
export function nodesOfUnreported(view: StoreView, name: string, service: Service): DataNodes | undefined {
  if (!isExternal(view, name, service)) return undefined;
  const crowded = view.nodes().filter(hasUnreportedVolumes);
  return {
    ids: new Set(crowded.map(({ id }) => id)),
    text: `no node has the external volume ${name}: ${remedies(name, "")}`,
  };
}

/** For a task on each node: the nodes that may have the volume. Undefined if the task may create it. */
export function nodesWithExternal(view: StoreView, name: string, service: Service): DataNodes | undefined {
  if (!isExternal(view, name, service)) return undefined;
  const nodes = view
    .nodes()
    .filter((node) => createdOn(node, name) !== undefined || hasUnreportedVolumes(node));
  return {
    ids: new Set(nodes.map(({ id }) => id)),
    text: `its node has no external volume ${name}: to start with an empty one, run creel volume create ${name} there`,
  };
}

function missingText(view: StoreView, name: string, copy: VolumeCopy): string {
  const was = `the data of volume ${name} was on ${copy.hostname}`;
  const offer = restoreOffer(view, name, copy);
  switch (stateOf(view, name, copy)) {
    case "node removed":
      return `${was}, which was removed from the cluster: rejoin that node, ${remedies(name, offer)}`;
    case "replaced":
      return `${was}, where the volume has since been recreated: ${remedies(name, offer, copy.hostname, "use the new one")}`;
    default: {
      // A later volume elsewhere may be an unrelated or empty one, so it never replaces the advice to restore.
      const moved = forgottenMoveAdvice(view, name, copy);
      return `${was}, which has no such volume now: ${remedies(name, offer, copy.hostname)}${moved && `; ${moved}`}`;
    }
  }
}

/** The two commands that end a task's wait. Without an `offer`, the repository may still have a backup that the managers do not know. */
function remedies(
  name: string,
  offer: string,
  node = "NODE",
  adoption = "start with an empty volume",
): string {
  const restore = offer || `restore it with creel backup restore ${name}`;
  return `${restore}, or ${adoption}: creel volume adopt ${name} ${node}`;
}
