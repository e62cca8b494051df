import { isReady, type StoreView } from "../../state/store/mod.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import { nodeSubject } from "./nodes.ts";

const ALERT_DELAY_MS = 2 * 60_000;

/** Nodes that count as ready, but keep losing their session with the leader, and so may get no new tasks. */
export function sessionProblems(view: StoreView): DetectedProblem[] {
  return view.nodes().flatMap((node): DetectedProblem[] => {
    const failures = node.description?.sessionFailures;
    if (!failures || !isReady(node)) return [];
    const Subject = nodeSubject(node);
    return [
      {
        ID: `sessions/${node.id}`,
        Kind: "node-reconnecting",
        Severity: "warning",
        Subject,
        Summary: `${Subject.Name} keeps losing its connection to the leader (${failures.count} times)`,
        since: failures.since,
        alertDelay: ALERT_DELAY_MS,
        causes: () => [failures.reason],
      },
    ];
  });
}
