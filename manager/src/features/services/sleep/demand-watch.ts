import { Backoff, messageOf, sleep, unless } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Demand,
  type NodeActivityServer,
  NodeActivityService,
  type Sleep,
} from "@creel/shared/gen/cluster/v1/sleep.ts";
import { write } from "@creel/shared/kind";
import { SLEEPS } from "@creel/shared/kinds/sleep";
import { nodeAddress, openNode } from "../../../cluster/grpc/addresses.ts";
import { countsRequests } from "../../../diagnostics/proxies/counters.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { type ChangeSet, hasChangesOf, isDown } from "../../../state/store/mod.ts";
import { wake } from "./phases.ts";
import { sleepersOf } from "./sleepers.ts";

/** The long poll's duration. A node always responds by then, so a timeout reveals a dead connection. */
const WAIT_MS = 20_000;
const TIMEOUT_MS = WAIT_MS + 5_000;
const RETRY_MS = { first: 50, longest: 2_000 };

/** The long poll to one node. */
interface Listener {
  demand: Demand;
  stop: AbortController;
}

/** Wakes sleeping services on demand. While any service sleeps, it long-polls every node for incoming requests. */
export class DemandWatch implements Controller {
  /** By a node's id and address. */
  readonly #listeners = new Map<string, Listener>();

  concerns(changes: ChangeSet): boolean {
    return changes.nodes.size > 0 || hasChangesOf(changes, SLEEPS);
  }

  async run(context: ControllerContext): Promise<undefined> {
    const view = context.view();
    const sleeps = view.of(SLEEPS);
    const nodes = sleeps.size > 0 ? view.nodes().filter((node) => !isDown(node) && countsRequests(node)) : [];
    this.#listenTo(nodes, context);
    const isDemanded = ({ id, number }: Sleep): boolean =>
      this.#listeners.values().some(({ demand }) => demand.sleeps[id] === number);
    const actions = sleeps.list().flatMap((record) => {
      if (record.phase !== "dozing" && record.phase !== "asleep") return [];
      const sleeper = isDemanded(record) && sleepersOf(view).get(record.id);
      return sleeper ? [write([wake(view, sleeper, record, "a request arrived", context.clock.now())])] : [];
    });
    // Ignore conflicts: the conflicting change triggers another run immediately.
    await context.propose(actions).catch(unless("out_of_sequence"));
    return undefined;
  }

  #listenTo(nodes: Node[], context: ControllerContext): void {
    const wanted = new Map(nodes.map((node) => [`${node.id} ${nodeAddress(node)}`, node]));
    for (const [key, { stop }] of this.#listeners) {
      if (wanted.has(key)) continue;
      stop.abort();
      this.#listeners.delete(key);
    }
    for (const [key, node] of wanted) {
      if (this.#listeners.has(key)) continue;
      const listener: Listener = { demand: { sleeps: {} }, stop: new AbortController() };
      this.#listeners.set(key, listener);
      void this.#listen(node, listener, context);
    }
  }

  async #listen(node: Node, listener: Listener, context: ControllerContext): Promise<void> {
    const signal = AbortSignal.any([context.signal, listener.stop.signal]);
    const pauses = new Backoff(RETRY_MS.first, RETRY_MS.longest);
    while (!signal.aborted) {
      try {
        using peer = openNode<NodeActivityServer>(context.peers, NodeActivityService, node, TIMEOUT_MS);
        while (!signal.aborted) {
          listener.demand = await peer.calls.awaitDemand(
            { known: listener.demand, wait: WAIT_MS },
            { signal },
          );
          pauses.reset();
          context.wake();
        }
      } catch (error) {
        if (signal.aborted) return;
        context.logger.debug(
          { node: node.id, error: messageOf(error) },
          "cannot ask a node for wakes; retrying",
        );
        await sleep(context.clock, pauses.next(), signal);
      }
    }
  }
}
