// Whether DNS should send visitors to a node.
import { backoff, type Millis, minOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { writeIfAny } from "@creel/shared/kind";
import { CLOSED_PORTS } from "@creel/shared/kinds/closed-ports";
import { DNS_HOLD_DOWNS, PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { NODE_PAUSES } from "@creel/shared/kinds/routes";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import {
  isAwaited,
  isDown,
  isDrained,
  isReady,
  isShuttingDown,
  type StoreView,
} from "../../../state/store/mod.ts";
import { runningProcedures } from "../../base/procedures/procedure.ts";
import { routePorts } from "../sites/exposure.ts";
import { holdersOf } from "../sites/port-holders.ts";

/** A node that has just connected still has to get its routes and start its proxy. */
const WARM_UP_MS = 5_000;
const HOLD_DOWN = { firstMs: 30_000, factor: 4, longestMs: 10 * 60_000 };
/** A node's failure count is reset after it has been healthy for this long. */
const FAILURE_RESET_MS = 30 * 60_000;

/** Whether a node can serve visitors. `reason` is shown if the node is missing from the records. */
export interface NodeHealth {
  node: Node;
  state: "ready" | "unknown" | "recovering" | "impaired" | "leaving" | "out";
  reason: string;
}

/** The health of all nodes. */
export function nodeHealth(view: StoreView, now: Millis): NodeHealth[] {
  const impaired = impairments(view);
  // a drain moves the volumes first, which can take hours
  const draining = runningProcedures(view)
    .filter(({ step }) => step !== "volumes")
    .map(({ drain }) => drain?.request.nodeId);

  function classify(node: Node): [NodeHealth["state"], string] {
    if (isShuttingDown(node)) return ["out", "it was shut down"];
    if (!isReady(node) && !isAwaited(node)) return ["out", "it is down"];
    const impairment = impaired.get(node.id);
    const leaving = isReady(node) && !impairment ? "leaving" : "out";
    if (isDrained(node) || draining.includes(node.id)) return [leaving, "it is drained"];
    if ((view.of(NODE_PAUSES).get(node.id)?.until ?? 0) > now) return [leaving, "it is paused for a restart"];
    if (!isReady(node)) return ["unknown", "it has not connected to the leader yet"];
    if (impairment) return ["impaired", impairment];
    const held = view.of(DNS_HOLD_DOWNS).get(node.id);
    if (held) {
      const ms = backoff(HOLD_DOWN.firstMs, HOLD_DOWN.longestMs, held.failures, HOLD_DOWN.factor);
      const left = Math.ceil(((held.healthySince ?? now) + ms - now) / 1000);
      if (left > 0) return ["recovering", `it has failed recently, and returns in ${left} s`];
    }
    if (now < (node.status?.since ?? 0) + WARM_UP_MS) return ["recovering", "it has only just connected"];
    return ["ready", "it has not been added yet"];
  }

  return view.nodes().map((node) => {
    const [state, reason] = classify(node);
    return { node, state, reason };
  });
}

/** Maps the id of each running node that cannot serve visitors to the reason. */
function impairments(view: StoreView): Map<string, string> {
  const found = new Map<string, string>();
  const port = routePorts(view).at(-1);
  if (port === undefined) return found;
  for (const { id, confirmed, symptoms } of view.list(NODE_PROBLEMS))
    if (confirmed && symptoms.some(({ kind }) => kind === SymptomKind.SYMPTOM_PROXY_PORT_OUT))
      found.set(id, "its proxy cannot reach other nodes");
    else if (confirmed && symptoms.some(({ kind }) => kind === SymptomKind.SYMPTOM_PROXY_PORT_IN))
      found.set(id, "its proxy does not respond to other nodes");
  for (const { id, ports } of view.list(CLOSED_PORTS))
    if (ports.includes(port)) found.set(id, `a firewall blocks its port ${port}`);
  for (const { nodeId, program } of holdersOf(view, port))
    if (program !== "") found.set(nodeId, `${program} is using its port ${port}`);
  return found;
}

/** Whether the leader has lost most nodes at once. A manager can keep its quorum while it is the one that is cut off. */
export function isLeaderIsolated(view: StoreView): boolean {
  const lost = view.nodes().filter((node) => node.status?.lostWithMost && !isDrained(node));
  return lost.length > view.nodes().filter(isReady).length;
}

/** Counts the nodes' failures in the store, so that a flapping node stays out under the next leader too. */
export const holdDowns: Loop = (view, _changed, { now }) => {
  const stored = view.of(DNS_HOLD_DOWNS);
  const isUsed = view.of(PUBLISHED_HOSTS).size > 0;
  const writes: ObjectWrite[] = [];
  const expiries: Millis[] = [];
  for (const { id, healthySince } of stored.list()) {
    const expiry = (healthySince ?? now) + FAILURE_RESET_MS;
    if (!isUsed || !view.node(id) || now >= expiry) writes.push(DNS_HOLD_DOWNS.remove(id));
    else expiries.push(expiry);
  }
  if (isUsed && !isLeaderIsolated(view)) {
    const impaired = impairments(view);
    for (const node of view.nodes()) {
      const { id } = node;
      const held = stored.get(id);
      const wasFailing = held !== undefined && held.healthySince === undefined;
      const fails = (isDown(node) || impaired.has(id)) && !isShuttingDown(node) && !isDrained(node);
      if (fails && !wasFailing)
        writes.push(DNS_HOLD_DOWNS.put({ id, meta: undefined, failures: (held?.failures ?? 0) + 1 }));
      else if (wasFailing && !fails && isReady(node))
        writes.push(DNS_HOLD_DOWNS.put({ ...held, healthySince: Math.round(now) }));
    }
  }
  return { actions: writeIfAny(writes), wakeAt: minOf(expiries) };
};
