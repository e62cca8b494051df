import { CreelError } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type NodeVolumesServer,
  NodeVolumesService,
  type Step,
  type StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress } from "../../cluster/grpc/addresses.ts";
import { isReady, type StoreView } from "../../state/store/mod.ts";

/** Nodes abort a stalled step themselves. This limit catches steps that progress too slowly. */
const STEP_TIMEOUT_MS = 48 * 3_600_000;

/** The content of the repository. */
export type Listing = Pick<StepResult, "snapshots" | "pieces">;

/** The options of the call, and the optional fields of the step. */
export interface StepOptions extends Partial<Omit<Step, "kind">> {
  signal?: AbortSignal;
  timeoutMs?: number;
  onProgress?(text: string): void;
}

/** Runs a volume step on a node, forwarding its progress until the result arrives. */
export async function runVolumeStep(
  peers: NodeConnector,
  node: Node,
  kind: Step["kind"],
  { onProgress, signal, timeoutMs = STEP_TIMEOUT_MS, ...fields }: StepOptions = {},
): Promise<StepResult> {
  const addr = nodeAddress(node);
  using peer = peers.open<NodeVolumesServer>(NodeVolumesService, addr, { nodeId: node.id }, STEP_TIMEOUT_MS);
  const request = { operationId: "", version: 0, repository: undefined, kind, ...fields };
  for await (const { progress, result } of peer.calls.do(request, { timeoutMs, signal })) {
    if (result) return result;
    onProgress?.(progress);
  }
  signal?.throwIfAborted();
  throw new CreelError("remote_unreachable", { addr, message: "the step has ended without a result" });
}

/** Picks the oldest ready manager. A stable choice reuses restic's cache and the images. */
export function pickBackupManager(view: StoreView): Node {
  const managers = view.nodes().filter((node) => node.manager && isReady(node));
  const [first] = managers.sort((a, b) => (a.meta?.createdAt ?? 0) - (b.meta?.createdAt ?? 0));
  if (!first) throw new CreelError("no_leader");
  return first;
}
