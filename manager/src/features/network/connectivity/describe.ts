// User-facing descriptions of connectivity problems, with advice.

import { isIPv4 } from "node:net";
import type { WhyCause } from "@creel/shared";
import { PING_ADVICE, ufwNodeRules } from "@creel/shared/firewall";
import { type Symptom, SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NODE_PROBLEMS, tunnelPort } from "@creel/shared/kinds/node-problems";
import { proxyAddress } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { nodeAddress, peerHost } from "../../../cluster/grpc/addresses.ts";
import { newCause, nodeName } from "../../../diagnostics/causes/format.ts";
import { shortList } from "../../../diagnostics/causes/placement.ts";
import { backendTasks, unmanagedTasks } from "../../../orchestration/loops/lost-tasks.ts";
import { hasDataElsewhere } from "../../../orchestration/scheduler/mod.ts";
import { hasLeft, isReady, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";

const DEFAULT_DATA_PATH_PORT = 4789;
/** More addresses than this do not fit into a cause. */
const MAX_SOURCES = 8;
const INBOUND_SYMPTOMS: SymptomKind[] = [
  SymptomKind.SYMPTOM_OVERLAY,
  SymptomKind.SYMPTOM_ENCRYPTED,
  SymptomKind.SYMPTOM_CLUSTER_PORT_IN,
  SymptomKind.SYMPTOM_PROXY_PORT_IN,
];

const portOf = (address: string): number => Number(address.split(":").at(-1));

/** Explains why a node is only partly reachable, or how its peers see a node that the leader marked down. */
export function connectivityCauses(view: StoreView, node: Node): WhyCause[] {
  const problem = view.of(NODE_PROBLEMS).get(node.id);
  if (!problem) return [];
  const isShown = ({ kind }: Symptom): boolean => {
    if (kind === SymptomKind.SYMPTOM_CUT_OFF) return !isReady(node);
    return problem.confirmed || (kind === SymptomKind.SYMPTOM_ENGINE && !isReady(node));
  };
  const texts = problem.symptoms.filter(isShown).map((symptom) => symptomText(view, node, symptom));
  return [...unmanagedText(view, node), ...texts].map((text) => newCause("half-there", problem.since, text));
}

function unmanagedText(view: StoreView, node: Node): string[] {
  const running = unmanagedTasks(view, node.id);
  if (running.length === 0) return [];
  const names = (tasks: TaskRecord[]): string =>
    shortList([...new Set(tasks.map(({ group }) => group.serviceName))].sort());
  const state = `${hostnameOf(node)} still responds to pings`;
  const stale = running.filter((task) => hasDataElsewhere(view, task));
  if (stale.length > 0)
    return [
      `${state}, and its published ports may write to the old data of ${names(stale)}: power it off, or restart creeld there`,
    ];
  const serving = [...new Set(running.flatMap(({ serviceId }) => view.service(serviceId) ?? []))]
    .flatMap((service) => backendTasks(view, service))
    .filter(({ nodeId }) => nodeId === node.id);
  const effect =
    serving.length > 0
      ? `traffic for ${names(serving)} still goes there`
      : "its containers probably still run";
  return [`${state}, so ${effect}: check creeld on it before you restore or remove anything`];
}

function symptomText(view: StoreView, node: Node, { kind, peerIds, seconds = 0 }: Symptom): string {
  const name = hostnameOf(node);
  const peers = shortList(peerIds.map((id) => nodeName(view, id)).sort());
  const [firstPeer = node] = peerIds.flatMap((id) => view.node(id) ?? []);
  const clusterPort = (of: Node) => `${portOf(nodeAddress(of))}/tcp`;
  const proxyPort = (of: Node) => `${portOf(proxyAddress(nodeAddress(of)))}/tcp`;
  const overlayPort = view.cluster().dataPathPort || DEFAULT_DATA_PATH_PORT;
  const ingressPort = view.ingressNetwork()?.encrypted ? tunnelPort(overlayPort) : overlayPort;
  switch (kind) {
    case SymptomKind.SYMPTOM_OVERLAY:
      return `containers on ${name} and on ${peers} cannot reach each other: open ${ingressPort}/udp between these nodes`;
    case SymptomKind.SYMPTOM_ENCRYPTED:
      return `containers on ${name} and on ${peers} cannot reach each other on encrypted networks: open ${tunnelPort(overlayPort)}/udp between these nodes`;
    case SymptomKind.SYMPTOM_PINGS:
      return `a firewall has begun to drop pings between ${name} and ${peers}, so they avoid each other's tasks: ${PING_ADVICE}`;
    case SymptomKind.SYMPTOM_ENGINE:
      return `creeld runs on ${name}, but its creel-engine is not responding: see engine.log in its data root, and if creel ps still fails there, kill the engine so that creeld restarts it`;
    case SymptomKind.SYMPTOM_LARGE_PACKETS:
      return `large packets are lost between containers on ${name} and on ${peers}: to find the path MTU, run creel doctor --cluster`;
    case SymptomKind.SYMPTOM_CLUSTER_PORT_IN:
      return `${peers} cannot connect to ${name}: open ${clusterPort(node)} there`;
    case SymptomKind.SYMPTOM_CLUSTER_PORT_OUT:
      return `${name} cannot connect to ${peers}: allow ${clusterPort(firstPeer)} outbound on ${name}, and inbound from it on those nodes`;
    case SymptomKind.SYMPTOM_PROXY_PORT_IN:
      return `${peers} cannot pass requests for routes to ${name}: open ${proxyPort(node)} there`;
    case SymptomKind.SYMPTOM_PROXY_PORT_OUT:
      return `${name} cannot pass requests for routes to ${peers}: allow ${proxyPort(firstPeer)} outbound on ${name}, and inbound from it on those nodes`;
    case SymptomKind.SYMPTOM_RAFT:
      return node.spec?.role === NodeRole.NODE_ROLE_MANAGER
        ? `${name} should be a manager, but is not keeping up with the Raft log: run creel info there`
        : `${name} was demoted, but is still a manager: the other managers need a quorum without it`;
    case SymptomKind.SYMPTOM_FLAPPING:
      return `${name} is flapping between up and down: check its network, power and load`;
    case SymptomKind.SYMPTOM_CUT_OFF:
      return `${name} is running, because ${peers} can connect to it: check its network path to the leader, and run creel info there`;
    case SymptomKind.SYMPTOM_SLOW_DISK:
      return `the disk of ${name} takes ${seconds} s for an fsync, which delays changes and elections: check its I/O load and its provider's IOPS limit`;
    case SymptomKind.SYMPTOM_STARVED:
      return `creeld runs on ${name}, but responds too slowly: check the CPU usage, steal time and swapping there; if it is idle, run creel doctor --cluster`;
    case SymptomKind.SYMPTOM_CLOCK:
      return `the clock of ${name} is ${offsetText(seconds)} that of ${peers}: run chrony or systemd-timesyncd on every node`;
    default:
      return "has a problem that this release of Creel does not recognize: upgrade this manager";
  }
}

/** How to open a node's ports. It names all of them, because a closed port is only detected once it is in use. */
export function openPortsAdvice(view: StoreView, node: Node): string[] {
  const problem = view.of(NODE_PROBLEMS).get(node.id);
  if (!problem?.confirmed || !problem.symptoms.some(({ kind }) => INBOUND_SYMPTOMS.includes(kind))) return [];
  const name = hostnameOf(node);
  const overlayPort = view.cluster().dataPathPort || DEFAULT_DATA_PATH_PORT;
  const tcp = [nodeAddress(node), proxyAddress(nodeAddress(node))].map(portOf);
  const udp = [overlayPort, tunnelPort(overlayPort)];
  const others = view.nodes().filter((each) => each.id !== node.id && !hasLeft(each));
  // Nodes report their own addresses, and these end up in a command that runs as root.
  const addresses = others.flatMap((each) => [peerHost(nodeAddress(each)), each.dataPathAddr]).filter(isIPv4);
  const sources = [...new Set(addresses)].sort();
  const list = sources.length > 0 && sources.length <= MAX_SOURCES ? sources.join(" ") : "NODE_ADDRESSES";
  return [
    `allow TCP ports ${tcp.join(" and ")} and UDP ports ${udp.join(" and ")} from the other nodes only, in each node's firewall and your provider's security group; then run creel doctor --cluster`,
    `with ufw, run on ${name}: for ip in ${list}; do ${ufwNodeRules({ sources: ["$ip"], tcp, udp })}; done`,
  ];
}

function offsetText(seconds: number): string {
  const amount = Math.abs(seconds);
  return `${amount < 120 ? `${amount} s` : `${Math.round(amount / 60)} minutes`} ${seconds > 0 ? "ahead of" : "behind"}`;
}

/**
 * Warns if one more failure would lose quorum. A manager with a closed port counts as unhealthy: its existing Raft connections
 * may still work, but it could not take part in an election.
 */
export function quorumWarning(view: StoreView, node: Node): string[] {
  const { SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT, SYMPTOM_RAFT } = SymptomKind;
  const kinds: SymptomKind[] = [SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT, SYMPTOM_RAFT];
  const isCutOff = ({ id }: Node): boolean =>
    view
      .of(NODE_PROBLEMS)
      .get(id)
      ?.symptoms.some(({ kind }) => kinds.includes(kind)) ?? false;
  const managers = view.nodes().filter(({ manager }) => manager);
  const working = managers.filter((each) => isReady(each) && !isCutOff(each)).length;
  return node.manager && isCutOff(node) && working > 0 && working - 1 <= managers.length / 2
    ? [
        `only ${working} of ${managers.length} managers are healthy: the cluster loses quorum if one more manager fails`,
      ]
    : [];
}
