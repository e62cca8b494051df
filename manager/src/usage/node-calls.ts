import { type Clock, isCreelError, messageOf, type PromiseClient, type Timer } from "@creel/shared";
import type { MissingNode } from "@creel/shared/api/usage";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { NodeConnection } from "@creel/shared/tls";
import { status } from "@grpc/grpc-js";
import { nodeAddress } from "../grpc/addresses.ts";
import { hasLeft, isDown } from "../store/mod.ts";

/** A connection to a node is closed when it was not used for so long. */
const UNUSED_MS = 30_000;

/** What the nodes have answered, and which have not. */
export interface Answers<T> {
  answers: { node: Node; answer: T }[];
  missing: MissingNode[];
}

type Open<S> = (addr: string, nodeId: string) => NodeConnection<S>;

/** Calls one gRPC service of the nodes, by connections that stay open while they are used. */
export class NodeCalls<S> {
  readonly #open: Open<S>;
  readonly #clock: Clock;
  readonly #connections = new Map<string, { connection: NodeConnection<S>; timer: Timer }>();

  constructor(open: Open<S>, clock: Clock) {
    this.#open = open;
    this.#clock = clock;
  }

  async askAll<T extends object>(
    nodes: Node[],
    call: (calls: PromiseClient<S>, node: Node) => Promise<T>,
  ): Promise<Answers<T>> {
    const all: Answers<T> = { answers: [], missing: [] };
    const members = nodes.filter((node) => !hasLeft(node));
    const results = await Promise.all(
      members.map(async (node) => ({ node, answer: await this.ask(node, (calls) => call(calls, node)) })),
    );
    for (const { node, answer } of results) {
      if ("Reason" in answer) all.missing.push(answer);
      else all.answers.push({ node, answer });
    }
    return all;
  }

  /** Never rejects. */
  async ask<T>(node: Node, call: (calls: PromiseClient<S>) => Promise<T>): Promise<T | MissingNode> {
    const Node = hostnameOf(node);
    const addr = nodeAddress(node);
    if (isDown(node)) return { Node, Reason: "down" };
    if (addr === "") return { Node, Reason: "not connected yet" };
    const key = `${node.id} ${addr}`;
    try {
      return await call(this.#connect(key, addr, node.id));
    } catch (error) {
      // a connection that has failed waits ever longer before it tries again
      if (codeOf(error) === status.UNAVAILABLE) this.#close(key);
      return { Node, Reason: reasonOf(error) };
    }
  }

  stop(): void {
    for (const key of this.#connections.keys()) this.#close(key);
  }

  #connect(key: string, addr: string, nodeId: string): PromiseClient<S> {
    const known = this.#connections.get(key);
    known?.timer.cancel();
    const connection = known?.connection ?? this.#open(addr, nodeId);
    this.#connections.set(key, { connection, timer: this.#clock.after(UNUSED_MS, () => this.#close(key)) });
    return connection.calls;
  }

  #close(key: string): void {
    const known = this.#connections.get(key);
    this.#connections.delete(key);
    known?.timer.cancel();
    known?.connection.close();
  }
}

function codeOf(error: unknown): unknown {
  return ((error as Error).cause as { code?: unknown } | undefined)?.code;
}

function reasonOf(error: unknown): string {
  const code = codeOf(error);
  if (code === status.UNIMPLEMENTED) return "an older release of Creel";
  if (isCreelError(error, "engine_unresponsive") || isCreelError(error, "engine_unavailable"))
    return "creel-engine does not answer";
  return code === status.UNAVAILABLE || code === status.DEADLINE_EXCEEDED ? "no answer" : messageOf(error);
}
