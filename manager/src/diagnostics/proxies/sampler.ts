// The only reader of the proxies' counters. It deliberately has no timer or cache: decisions to scale to zero or to pass a
// rollout must use values that were read after the caller's request.
import {
  type Clock,
  type Logger,
  type Millis,
  messageOf,
  type PromiseClient,
  Semaphore,
} from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import type { ServiceDefinition } from "@grpc/grpc-js";
import { nodeAddress, openNode } from "../../cluster/grpc/addresses.ts";
import { isDown } from "../../state/store/mod.ts";

const MAX_CONCURRENCY = 32;

/** How one kind of value is read from a node. */
export interface Counter<Server, T> {
  service: ServiceDefinition;
  timeoutMs: number;
  /** False for a node that cannot be queried, such as one without a proxy. */
  isServedBy(node: Node): boolean;
  read(calls: PromiseClient<Server>): Promise<T>;
}

/** One node's value, or the reason why there is none. */
export interface Sample<T> {
  node: Node;
  at: Millis;
  value?: T;
  error?: string;
  /** The node's sample in the `previous` reading, for rates. */
  before?: { at: Millis; value: T | undefined };
}

export interface SamplerDependencies {
  peers: NodeConnector;
  clock: Clock;
  logger: Logger;
  signal?: AbortSignal;
}

/** Reads a counter on each of the nodes. Never rejects. */
export function sampleProxies<Server, T>(
  io: SamplerDependencies,
  counter: Counter<Server, T>,
  nodes: readonly Node[],
  previous: Sample<T>[] = [],
): Promise<Sample<T>[]> {
  const earlier = new Map(previous.map(({ node, at, value }) => [node.id, { at, value }]));
  const semaphore = new Semaphore(MAX_CONCURRENCY);
  return Promise.all(
    nodes.map(async (node) => {
      const result = await semaphore.run(() => read(io, counter, node));
      return { ...result, node, at: io.clock.now(), before: earlier.get(node.id) };
    }),
  );
}

async function read<Server, T>(
  { peers, logger, signal }: SamplerDependencies,
  counter: Counter<Server, T>,
  node: Node,
): Promise<{ value: T } | { error: string }> {
  if (isDown(node) || nodeAddress(node) === "") return { error: "it is down" };
  if (!counter.isServedBy(node)) return { error: "its release has no proxy: upgrade it" };
  try {
    signal?.throwIfAborted();
    using connection = openNode<Server>(peers, counter.service, node, counter.timeoutMs);
    return { value: await counter.read(connection.calls) };
  } catch (error) {
    logger.debug({ node: node.id, error: messageOf(error) }, "could not read a proxy's counters");
    return { error: `it does not answer (${messageOf(error)})` };
  }
}
