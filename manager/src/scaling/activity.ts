// The requests of services, as the nodes' proxies count them.
import { type Millis, messageOf, Semaphore } from "@creel/shared";
import { levelOf, SLEEPING } from "@creel/shared/features";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ActivityReport,
  type NodeActivityServer,
  NodeActivityService,
  type ServiceActivity,
} from "@creel/shared/gen/cluster/v1/sleep.ts";
import type { NodeConnection, NodeConnector } from "@creel/shared/tls";
import type { ControllerContext } from "../controllers/controller.ts";
import { nodeAddress, openNode } from "../grpc/addresses.ts";
import { isDown } from "../store/mod.ts";

const TIMEOUT_MS = 2_000;
const AT_ONCE = 32;
/** A mean over a longer time says nothing about the present. */
const MAX_MEAN_MS = 30_000;

/** One service's requests on all nodes that have answered. */
export interface Activity {
  /** The mean number of open requests since the reading before, or else the present one. Waiting ones and WebSockets count. */
  inFlight: number;
  /** For how long no request has been open. */
  idleMs: number;
  /** The number of the sleep that all proxies know of, and during which they have had no request; otherwise 0. */
  quietSleep: number;
  /** Whether each node that is not down has counted all of its requests. If not, there may be more. */
  isComplete: boolean;
}

/** What the nodes have said at one time. */
export interface ActivityReading {
  /** Whether all nodes that are not down have answered, and count all requests. */
  isComplete: boolean;
  /** Those that have not, or do not. */
  silentNodes: Node[];
  /** By the ids of services; without those that no proxy knows. */
  services: Map<string, Activity>;
}

interface Answer {
  node: Node;
  at: Millis;
  report: ActivityReport | undefined;
}

type Context = Pick<ControllerContext, "view" | "signal" | "clock" | "logger">;

/** Asks the proxies for one term of leadership. Each reader needs its own, as means go from one reading to the next. */
export class ProxyActivity {
  readonly #peers: NodeConnector;
  #before = new Map<string, Answer>();

  constructor(peers: NodeConnector) {
    this.#peers = peers;
  }

  async read(context: Context, serviceIds: string[]): Promise<ActivityReading> {
    const nodes = context
      .view()
      .nodes()
      .filter((node) => !isDown(node));
    const turns = new Semaphore(AT_ONCE);
    const answers = await Promise.all(
      nodes.map((node) => turns.run(() => this.#ask(node, serviceIds, context))),
    );
    const services = new Map<string, Activity>();
    for (const id of serviceIds) {
      const activity = this.#sum(id, answers);
      if (activity) services.set(id, activity);
    }
    this.#before = new Map(answers.map((answer) => [answer.node.id, answer]));
    const silentNodes = answers.filter(({ report }) => !report?.isComplete).map(({ node }) => node);
    return { isComplete: silentNodes.length === 0, silentNodes, services };
  }

  #sum(id: string, answers: Answer[]): Activity | undefined {
    const counts = answers.flatMap(({ node, at, report }) => {
      const now = report?.services[id];
      const before = this.#before.get(node.id);
      return now
        ? [{ ...now, mean: meanOf(now, before?.report?.services[id], at - (before?.at ?? at)) }]
        : [];
    });
    const [first] = counts;
    if (!first) return undefined;
    const isComplete = counts.length === answers.length && answers.every(({ report }) => report?.isComplete);
    const isQuiet = ({ inFlight, relayed, sleep, isDemanded }: ServiceActivity): boolean =>
      inFlight + relayed === 0 && sleep === first.sleep && !isDemanded;
    return {
      inFlight: counts.reduce((sum, { mean }) => sum + mean, 0),
      idleMs: counts.reduce((least, { idle }) => Math.min(least, idle), first.idle),
      quietSleep: isComplete && counts.every(isQuiet) ? first.sleep : 0,
      isComplete,
    };
  }

  async #ask(node: Node, serviceIds: string[], { clock, logger, signal }: Context): Promise<Answer> {
    if (signal.aborted || !countsRequests(node)) return { node, at: clock.now(), report: undefined };
    using connection = connectTo(this.#peers, node, TIMEOUT_MS);
    try {
      const report = await connection.calls.report({ serviceIds });
      return { node, at: clock.now(), report };
    } catch (error) {
      logger.debug({ node: node.id, error: messageOf(error) }, "a node does not tell of its requests");
      return { node, at: clock.now(), report: undefined };
    }
  }
}

/** Whether the node can be asked about its requests. */
export function countsRequests(node: Node): boolean {
  return nodeAddress(node) !== "" && levelOf(node) >= SLEEPING.level;
}

/** It changes when a connection to the node is of no more use. */
export function connectionKey(node: Node): string {
  return `${node.id} ${nodeAddress(node)}`;
}

/** The caller closes the connection. */
export function connectTo(
  peers: NodeConnector,
  node: Node,
  timeoutMs: number,
): NodeConnection<NodeActivityServer> {
  return openNode<NodeActivityServer>(peers, NodeActivityService, node, timeoutMs);
}

/** A proxy that was restarted counts from 0. */
function meanOf(now: ServiceActivity, before: ServiceActivity | undefined, ms: Millis): number {
  const isContinued = before !== undefined && before.busy <= now.busy && ms > 0 && ms <= MAX_MEAN_MS;
  return isContinued ? (now.busy - before.busy) / ms : now.inFlight;
}
