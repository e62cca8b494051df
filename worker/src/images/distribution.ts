import { type CallOptions, type DistributionProgress, messageOf } from "@creel/shared";
import type { FetchImageProgress } from "@creel/shared/gen/cluster/v1/images.ts";

/** Nodes that fetch an image at the same time. */
const MAX_CONCURRENT = 32;

/** A node that should fetch an image. `unavailableReason` is empty if it can. */
export interface DistributionTarget {
  id: string;
  hostname: string;
  unavailableReason: string;
  fetch(request: { ref: string }, limits: CallOptions): AsyncIterable<FetchImageProgress>;
}

/** Makes nodes fetch an image, and yields their progress until all have it or have failed. */
export async function* distributeImageTo(
  nodes: DistributionTarget[],
  ref: string,
  signal: AbortSignal,
): AsyncGenerator<DistributionProgress> {
  const updates: DistributionProgress[] = [];
  const waiting = [...nodes];
  let wake = () => {};
  let running = Math.min(MAX_CONCURRENT, nodes.length);
  const report = (progress: DistributionProgress) => {
    updates.push(progress);
    wake();
  };
  const work = async () => {
    for (let node = waiting.shift(); node && !signal.aborted; node = waiting.shift()) {
      for await (const progress of fetchOn(node, ref, signal)) report(progress);
    }
    running--;
    wake();
  };
  for (let i = running; i > 0; i--) void work();
  while (running > 0 || updates.length > 0) {
    const next = updates.shift();
    if (next) yield next;
    else
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  }
}

async function* fetchOn(
  node: DistributionTarget,
  ref: string,
  signal: AbortSignal,
): AsyncGenerator<DistributionProgress> {
  const { id: nodeId, hostname, unavailableReason } = node;
  const base = { nodeId, hostname, current: 0, total: 0, error: "" };
  if (unavailableReason !== "") return yield { ...base, state: "failed", error: unavailableReason };
  try {
    for await (const { current, total, done, present } of node.fetch({ ref }, { signal })) {
      yield { ...base, current, total, state: done ? (present ? "present" : "fetched") : "fetching" };
    }
  } catch (error) {
    yield { ...base, state: "failed", error: messageOf(error) };
  }
}
