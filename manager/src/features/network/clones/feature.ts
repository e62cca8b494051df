import { minOf } from "@creel/shared";
import { writeIfAny } from "@creel/shared/kind";
import { CLONES } from "@creel/shared/kinds/clones";
import type { DetectedProblem, DiagnosticContext } from "../../../diagnostics/causes/problem.ts";
import { nodeSubject } from "../../../diagnostics/status/nodes.ts";
import type { ManagerFeature } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { serveClones } from "./service.ts";

/** A clone that is silent for this long was switched off or deleted. If it returns, its own disk still says what it is. */
const SILENCE_MS = 120_000;

const expiry: Loop = (view, _changed, { now }) => {
  const all = view.list(CLONES);
  const gone = all.filter(({ nodeId, seenAt }) => !view.node(nodeId) || Math.abs(now - seenAt) >= SILENCE_MS);
  const ends = all.filter((each) => !gone.includes(each)).map(({ seenAt }) => seenAt + SILENCE_MS);
  return { actions: writeIfAny(gone.map(({ id }) => CLONES.remove(id))), wakeAt: minOf([Infinity, ...ends]) };
};

function problems({ view }: DiagnosticContext): DetectedProblem[] {
  return view.list(CLONES).flatMap(({ id, nodeId, addr, uplink, since }): DetectedProblem[] => {
    const node = view.node(nodeId);
    if (!node) return [];
    const Subject = nodeSubject(node);
    const original = `the machine at ${node.status?.addr}`;
    return [
      {
        ID: `clone/${id}`,
        Kind: "node-cloned",
        Severity: "warning",
        Subject,
        Summary: `a clone of ${Subject.Name} runs at ${addr}`,
        since,
        alertDelay: 0,
        causes: () => [
          `it has the same identity as ${original}, and gets no tasks`,
          `to keep ${original}, delete the clone, or run on ${addr}: creel swarm leave --force`,
          `to use the clone and its data instead, shut down ${original}, then run on ${addr}: ${`creel node set-address ${uplink}`.trim()}`,
        ],
      },
    ];
  });
}

/** Names the machines that have a copy of a node's identity. The rules are in worker/src/clones.ts. */
export const clones = {
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "clones", run: expiry }]),
  problems,
  serve(context) {
    serveClones(context);
    return {};
  },
} satisfies ManagerFeature;
