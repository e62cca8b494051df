import type { ClusterVolume } from "@creel/shared/api/cluster-volumes";
import type { Node } from "@creel/shared/api/nodes";
import { retryOutOfSequence } from "@creel/shared/backoff";
import { invalid } from "@creel/shared/errors";
import { describeCopy, describeDrainImpact, immovableData } from "@creel/shared/retirement";
import type { Context } from "../../context.ts";
import { nodeReadinessProblem, sshTargetOf } from "../../machines/nodes.ts";
import { plural } from "../../output/format.ts";
import type { Host } from "../../rest/address.ts";
import { Client } from "../../rest/client.ts";
import { dataDirectoriesOn } from "./data-directories.ts";
import { findNode } from "./find.ts";
import { volumesOn } from "./move-volumes.ts";

const MAX_LISTED_HOSTS = 3;

/** The plan that `creel node retire` shows and then executes. */
export interface RetirementPlan {
  node: Node;
  name: string;
  /** The worker to promote in place of a retiring manager. */
  successor: Node | undefined;
  /** A client for another manager, if this command is connected to the retiring node. */
  otherManager: Client | undefined;
  /** The volumes to move off the node. */
  moving: ClusterVolume[];
  /** Descriptions of the tasks that the drain moves or stops. */
  taskLines: string[];
  notes: string[];
}

/** Plans a node's retirement. Throws if it would leave a service unable to run, or lose data. */
export async function planRetirement(
  context: Context,
  given: string,
  leaveKeptCopies = false,
): Promise<RetirementPlan> {
  const nodes = await context.client.call("GET /nodes");
  // Also accept the SSH host name that the node was added with.
  const node = await findNode(context, given).catch((error: Error) => {
    const [found, second] = nodes.filter((each) => sshTargetOf(each)?.host === given.replace(/.*@/, ""));
    if (!found || second) throw error;
    return found;
  });
  const name = node.Description.Hostname;
  const others = nodes.filter((each) => each.ID !== node.ID && !nodeReadinessProblem(each));
  if (others.length === 0)
    throw invalid(`${name} cannot be retired because no other node is ready: add one with creel node add`);
  const { moving, staying } = await volumesOn(context, node.ID);
  const directories = await dataDirectoriesOn(context.client, node.ID);
  const volumes = moving.map(({ Name }) => Name);
  const keptCopies = (await context.client.call("GET /creel/kept-copies")).filter(
    ({ NodeID }) => NodeID === node.ID,
  );
  const isReady = node.Status.State === "ready";
  const data = { hostname: name, isReady, volumes, directories, keptCopies };
  const blocker = immovableData(data, leaveKeptCopies);
  if (blocker) throw invalid(`${name} cannot be retired: ${blocker}`);
  const taskLines = await planTasks(context, node, moving);
  const managers = others.filter(({ Spec }) => Spec.Role === "manager");
  // Promote a worker if an even number of managers would remain, which tolerates no more failures than one manager fewer.
  const workers = others.filter(({ Spec }) => Spec.Role === "worker");
  // Prefer active nodes: a drained or paused one may be about to shut down.
  const active = workers.filter(({ Spec }) => Spec.Availability === "active");
  const candidates = active.length > 0 ? active : workers;
  const successor =
    node.Spec.Role === "manager" && managers.length % 2 === 0
      ? (candidates.find(sshTargetOf) ?? candidates[0])
      : undefined;
  const notes = [
    ...directories.map((each) => `WARNING: ${describeDrainImpact(each, name)}.`),
    ...(await trafficWarnings(context.client, node)),
    ...(staying.length > 0
      ? [
          `These volumes are specific to the machine and are not moved: ${staying.map(({ Name }) => Name).join(", ")}.`,
        ]
      : []),
    ...(keptCopies.length > 0
      ? [
          `These kept copies stay on the machine, where Creel cannot restore them: ${keptCopies.map(describeCopy).join(", ")}.`,
        ]
      : []),
    ...(node.Spec.Role === "manager" && !successor && managers.length === 2
      ? ["Two managers remain, and quorum requires both: add a third with creel node add --role manager."]
      : []),
  ];
  const otherManager = await findOtherManager(context.client, node, [
    ...managers,
    ...(successor ? [successor] : []),
  ]);
  return { node, name, successor, otherManager, moving, taskLines, notes };
}

/**
 * Warns about inbound traffic: every node accepts it, and the cluster cannot know which nodes DNS or a load balancer points to.
 */
async function trafficWarnings(client: Client, { Description, Status }: Node): Promise<string[]> {
  const routes = await client.call("GET /creel/routes");
  const hosts = [...new Set(routes.map(({ Host }) => Host))];
  const services = hosts.length > 0 ? [] : await client.call("GET /services");
  if (hosts.length === 0 && !services.some(({ Endpoint }) => Endpoint?.Ports?.length)) return [];
  const more = hosts.length > MAX_LISTED_HOSTS ? `, and ${hosts.length - MAX_LISTED_HOSTS} more` : "";
  const named = hosts.length > 0 ? ` (${hosts.slice(0, MAX_LISTED_HOSTS).join(", ")}${more})` : "";
  return [
    `DNS records${named} or a load balancer may point at ${Description.Hostname} (${Status.Addr}).`,
    "It stops serving traffic when it leaves: point them at other nodes first.",
    "Downloads and WebSockets that it still proxies to other nodes will be disconnected.",
  ];
}

async function planTasks({ client }: Context, node: Node, moving: ClusterVolume[]): Promise<string[]> {
  const plan = await retryOutOfSequence(async () => {
    const { Spec, Version } = await client.call("GET /nodes/:id", { params: { id: node.ID } });
    const drain = {
      Method: "POST" as const,
      Path: `/nodes/${node.ID}/update`,
      Query: { version: String(Version.Index) },
      Body: { ...Spec, Availability: "drain" },
    };
    return await client.call("POST /creel/plan", { body: { Requests: [drain] } });
  });
  // Skip services whose volumes will move: the simulated drain does not move volumes, so it shows them as unschedulable.
  const movingServices = moving.flatMap(({ Services }) => Services);
  return plan.Services.filter(({ Name }) => !movingServices.includes(Name)).flatMap(
    ({ Name, Counts, Tasks }) => {
      const reason = Tasks.find(({ Action }) => Action === "wait")?.Reason;
      if (!plan.Fits && Counts.wait)
        throw invalid(
          `${node.Description.Hostname} cannot be retired because ${Name} could not run elsewhere (${reason}): change or remove that service, or add a node`,
        );
      const targets = new Set(
        Tasks.flatMap(({ Action, Node }) => (Action === "move" && Node ? [Node.Hostname] : [])),
      );
      return [
        ...(Counts.move
          ? [`move ${plural(Counts.move, "task")} of ${Name} to ${[...targets].join(", ")}`]
          : []),
        ...(Counts.stop ? [`stop ${plural(Counts.stop, "task")} of ${Name}`] : []),
      ];
    },
  );
}

async function findOtherManager(client: Client, node: Node, managers: Node[]): Promise<Client | undefined> {
  if ((await client.call("GET /info")).Swarm.NodeID !== node.ID) return undefined;
  const { others = [], context: _, ...first } = client.host;
  const byLabel = managers.flatMap((each) => sshTargetOf(each) ?? []).map((ssh): Host => ({ ssh }));
  for (const host of [...(others.length > 0 ? [...others, first] : []), ...byLabel]) {
    const other = new Client(host);
    // Try the next manager.
    const info = await other.call("GET /info").catch(() => undefined);
    if (managers.some(({ ID }) => ID === info?.Swarm.NodeID)) return other;
  }
  const name = node.Description.Hostname;
  throw invalid(
    `the client is connected to ${name} and cannot reach another manager: specify one with -H, after creel node promote if there is none`,
  );
}
