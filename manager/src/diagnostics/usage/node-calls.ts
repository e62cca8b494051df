import { isCreelError, messageOf, type PromiseClient } from "@creel/shared";
import type { MissingNode } from "@creel/shared/api/usage";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnection } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { nodeAddress } from "../../cluster/grpc/addresses.ts";
import { hasLeft, isDown } from "../../state/store/mod.ts";

/** The nodes' responses, and the nodes that did not respond. */
export interface NodeResponses<T> {
  responses: { node: Node; answer: T }[];
  missing: MissingNode[];
}

type Open<S> = (addr: string, nodeId: string) => NodeConnection<S>;

/** Calls one gRPC service of the nodes. */
export class NodeCalls<S> {
  readonly #open: Open<S>;

  constructor(open: Open<S>) {
    this.#open = open;
  }

  async callAll<T extends object>(
    nodes: Node[],
    call: (calls: PromiseClient<S>, node: Node) => Promise<T>,
  ): Promise<NodeResponses<T>> {
    const all: NodeResponses<T> = { responses: [], missing: [] };
    const members = nodes.filter((node) => !hasLeft(node));
    const results = await Promise.all(
      members.map(async (node) => ({ node, answer: await this.call(node, (calls) => call(calls, node)) })),
    );
    for (const { node, answer } of results) {
      if ("Reason" in answer) all.missing.push(answer);
      else all.responses.push({ node, answer });
    }
    return all;
  }

  /** Never rejects. */
  async call<T>(node: Node, call: (calls: PromiseClient<S>) => Promise<T>): Promise<T | MissingNode> {
    const Node = hostnameOf(node);
    const addr = nodeAddress(node);
    if (isDown(node)) return { Node, Reason: "down" };
    if (addr === "") return { Node, Reason: "not connected yet" };
    try {
      using peer = this.#open(addr, node.id);
      return await call(peer.calls);
    } catch (error) {
      return { Node, Reason: reasonOf(error) };
    }
  }
}

/** The gRPC status of a failed call. */
export function grpcCodeOf(error: unknown): unknown {
  return ((error as Error).cause as { code?: unknown } | undefined)?.code;
}

function reasonOf(error: unknown): string {
  const code = grpcCodeOf(error);
  if (isCreelError(error, "engine_unresponsive") || isCreelError(error, "engine_unavailable"))
    return "creel-engine is not responding";
  return code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED ? "no answer" : messageOf(error);
}
