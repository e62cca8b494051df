import { hasLeft, isReady, type StoreView } from "../../state/store/mod.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import { nodeSubject } from "./nodes.ts";

/** Long enough for a node that tracks its interface to adopt the new address. */
const ALERT_DELAY_MS = 15_000;

/** The problem id for a node that no longer has its advertised address. */
export function lostAddressId(nodeId: string): string {
  return `address/${nodeId}`;
}

/** Reports nodes whose machines no longer have the advertised address. */
export function lostAddressProblems(view: StoreView): DetectedProblem[] {
  return view.nodes().flatMap((node): DetectedProblem[] => {
    const lost = node.description?.lostAddress;
    if (!lost || hasLeft(node) || !isReady(node)) return [];
    const Subject = nodeSubject(node);
    const effect = node.manager ? "its tasks and its manager" : "its tasks";
    return [
      {
        ID: lostAddressId(node.id),
        Kind: "address-lost",
        Severity: "critical",
        Subject,
        Summary: `${Subject.Name} no longer has its address ${lost.address}`,
        since: lost.since,
        alertDelay: ALERT_DELAY_MS,
        causes: () => [
          `other nodes cannot reach ${effect}${lost.uplink && `; the machine has ${lost.uplinkAddress} on ${lost.uplink}`}`,
          `give it ${lost.address} again, or run on ${Subject.Name}: creel node set-address ${lost.uplink || "ADDRESS"}`,
        ],
      },
    ];
  });
}
