import { messageOf } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Answer,
  type Check,
  type NodeChecksServer,
  NodeChecksService,
  type Visits,
} from "@creel/shared/gen/cluster/v1/probation.ts";
import type { NodeConnection } from "@creel/shared/tls";
import { nodeAddress, openNode } from "../../grpc/addresses.ts";
import { VISIT_COUNTER } from "../../proxies/counters.ts";
import { type SamplerIo, sampleProxies } from "../../proxies/sampler.ts";
import { canAskTasks, isDown } from "../../store/mod.ts";

/** A series takes a second, and its last request may time out by each of two protocols. */
const ASK_TIMEOUT_MS = 15_000;

/** What a probation asks nodes. One that does not answer has nothing to say. */
export interface Nodes {
  ask(node: Node | undefined, taskId: string, check: Check, count: number): Promise<Answer[]>;
  countVisits(node: Node | undefined): Promise<Record<string, Visits> | undefined>;
  whichRun(node: Node | undefined, taskIds: string[]): Promise<string[] | undefined>;
}

/** Asks the nodes over gRPC. */
export class RemoteNodes implements Nodes {
  readonly #io: SamplerIo;

  constructor(io: SamplerIo) {
    this.#io = io;
  }

  async ask(node: Node | undefined, taskId: string, check: Check, count: number): Promise<Answer[]> {
    const request = { taskId, check, count, stopsAtError: true };
    return (await this.#call(node, (calls) => calls.ask(request)))?.answers ?? [];
  }

  async countVisits(node: Node | undefined): Promise<Record<string, Visits> | undefined> {
    return node && (await sampleProxies(this.#io, VISIT_COUNTER, [node]))[0]?.value;
  }

  async whichRun(node: Node | undefined, ids: string[]): Promise<string[] | undefined> {
    return (await this.#call(node, (calls) => calls.whichRun({ ids })))?.ids;
  }

  async #call<T>(
    node: Node | undefined,
    call: (calls: NodeConnection<NodeChecksServer>["calls"]) => Promise<T>,
  ): Promise<T | undefined> {
    if (!node || !canAskTasks(node) || isDown(node) || nodeAddress(node) === "") return undefined;
    try {
      using connection = openNode<NodeChecksServer>(this.#io.peers, NodeChecksService, node, ASK_TIMEOUT_MS);
      return await call(connection.calls);
    } catch (error) {
      this.#io.logger.debug(
        { node: node.id, error: messageOf(error) },
        "could not ask a node about a task on probation",
      );
      return undefined;
    }
  }
}
