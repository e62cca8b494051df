import { hostnameOf } from "@creel/shared/node-name";
import { isReady, type StoreView } from "../../state/store/mod.ts";
import { shortList } from "../causes/placement.ts";
import type { DetectedProblem } from "../causes/problem.ts";
import { clusterSubject } from "./nodes.ts";

const ALERT_DELAY_MS = 5 * 60_000;

/** One problem for all nodes that cannot publish to NATS as configured. */
export function busProblems(view: StoreView): DetectedProblem[] {
  const failing = view.nodes().flatMap((node) => {
    const problem = node.description?.busProblem;
    return problem && isReady(node) ? [{ ...problem, name: hostnameOf(node) }] : [];
  });
  if (failing.length === 0) return [];
  const names = (nodes: typeof failing): string => shortList(nodes.map(({ name }) => name).sort());
  return [
    {
      ID: "bus-failing",
      Kind: "bus-failing",
      Severity: "warning",
      Subject: clusterSubject(view),
      Summary: `publishing to NATS fails on ${names(failing)}`,
      since: failing.reduce((first, { since }) => Math.min(first, since), Number.POSITIVE_INFINITY),
      alertDelay: ALERT_DELAY_MS,
      causes: () =>
        [...Map.groupBy(failing, ({ text }) => text)]
          .slice(0, 4)
          .map(([text, nodes]) => `${names(nodes)}: ${text}`),
    },
  ];
}
