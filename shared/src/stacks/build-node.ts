import { hostnameOf } from "../cluster/node-name.ts";
import { Availability, type Node, NodeState } from "../gen/creel/cluster/v1/objects.ts";
import { architectureOf } from "../host/architecture.ts";
import { compareIds } from "../util/ids.ts";

/** With the value `true`, the builds of `creel up` run on this node. */
export const BUILD_NODE_LABEL = "creel.build";

/** A labelled node, with the reason if it cannot build now. */
export interface BuildCandidate {
  node: Node;
  problem: string | undefined;
}

/** The labelled nodes as one manager sees them. The order is stable, so that builds find their cache. */
export function buildCandidates(nodes: Node[], managerId: string): BuildCandidate[] {
  const manager = nodes.find(({ id }) => id === managerId);
  return nodes
    .filter(({ spec }) => (spec.labels[BUILD_NODE_LABEL] ?? "false") !== "false")
    .sort((a, b) => compareIds(hostnameOf(a), hostnameOf(b)) || compareIds(a.id, b.id))
    .map((node) => ({ node, problem: problemOf(node, manager) }));
}

function problemOf(node: Node, manager: Node | undefined): string | undefined {
  if (node.spec.labels[BUILD_NODE_LABEL] !== "true")
    return `its label ${BUILD_NODE_LABEL} must be true or false`;
  if (node.status?.state !== NodeState.NODE_STATE_READY) return "it is down";
  if (node.spec.availability === Availability.AVAILABILITY_DRAIN) return "it is drained";
  // an image's platform must not depend on whether the build node is up
  const [own, wanted] = [node, manager].map((each) =>
    architectureOf(each?.description?.platform?.architecture ?? ""),
  );
  return own === wanted ? undefined : `it is ${own}, and this manager builds for ${wanted}`;
}
