import { CreelError } from "@creel/shared";
import { requireSupported } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type NodeVolumesServer,
  NodeVolumesService,
  type Step,
  type StepResult,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { nodeAddress } from "../../cluster/grpc/addresses.ts";

/** Nodes end a step that makes no progress; this is for one that makes too little. */
const STEP_TIMEOUT_MS = 48 * 3_600_000;

/** How a step is watched. */
export interface StepOptions {
  signal?: AbortSignal;
  timeoutMs?: number;
  onProgress?(text: string): void;
}

/** Has a node do a step. */
export async function doStep(
  peers: NodeConnector,
  node: Node,
  step: Pick<Step, "kind"> & Partial<Step>,
  { onProgress, ...options }: StepOptions = {},
): Promise<StepResult> {
  requireSupported([node]);
  const addr = nodeAddress(node);
  using peer = peers.open<NodeVolumesServer>(NodeVolumesService, addr, { nodeId: node.id }, STEP_TIMEOUT_MS);
  const request = { operationId: "", version: 0, repository: undefined, ...step };
  for await (const { progress, result } of peer.calls.do(request, {
    timeoutMs: STEP_TIMEOUT_MS,
    ...options,
  })) {
    if (result) return result;
    onProgress?.(progress);
  }
  options.signal?.throwIfAborted();
  throw new CreelError("remote_unreachable", { addr, message: "the step has ended without a result" });
}
