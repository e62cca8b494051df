import type { WhyCause } from "@creel/shared";
import { PING_ADVICE } from "@creel/shared/firewall";
import { type Symptom, SymptomKind } from "@creel/shared/gen/cluster/v1/node_troubles.ts";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NODE_TROUBLES, tunnelPort } from "@creel/shared/kinds/node-troubles";
import { proxyAddress } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { newCause, nodeName } from "../causes/format.ts";
import { shortList } from "../causes/placement.ts";
import { nodeAddress } from "../grpc/addresses.ts";
import { isReady, type StoreView } from "../store/mod.ts";

const DEFAULT_DATA_PATH_PORT = 4789;

/** What is wrong with a node that is only half there, and what others see of one that the leader has lost. */
export function troubleCauses(view: StoreView, node: Node): WhyCause[] {
  const trouble = view.of(NODE_TROUBLES).get(node.id);
  if (!trouble) return [];
  const isShown = ({ kind }: Symptom): boolean => {
    if (kind === SymptomKind.SYMPTOM_CUT_OFF) return !isReady(node);
    return trouble.confirmed || (kind === SymptomKind.SYMPTOM_ENGINE && !isReady(node));
  };
  return trouble.symptoms
    .filter(isShown)
    .map((symptom) => newCause("half-there", trouble.since, symptomText(view, node, symptom)));
}

function symptomText(view: StoreView, node: Node, { kind, peerIds, seconds = 0 }: Symptom): string {
  const name = hostnameOf(node);
  const peers = shortList(peerIds.map((id) => nodeName(view, id)).sort());
  const [firstPeer = node] = peerIds.flatMap((id) => view.node(id) ?? []);
  const clusterPort = (of: Node) => `${nodeAddress(of).split(":").at(-1)}/tcp`;
  const proxyPort = (of: Node) => `${proxyAddress(nodeAddress(of)).split(":").at(-1)}/tcp`;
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
      return `creeld runs on ${name}, but its creel-engine does not answer: see engine.log in its data root, or kill the engine, and creeld starts another`;
    case SymptomKind.SYMPTOM_LARGE_PACKETS:
      return `large packets are lost between containers on ${name} and on ${peers}: creel doctor --cluster tells the MTU that passes`;
    case SymptomKind.SYMPTOM_CLUSTER_PORT_IN:
      return `${peers} cannot connect to ${name}: open ${clusterPort(node)} there`;
    case SymptomKind.SYMPTOM_CLUSTER_PORT_OUT:
      return `${name} cannot connect to ${peers}: let it reach their ${clusterPort(firstPeer)}`;
    case SymptomKind.SYMPTOM_PROXY_PORT_IN:
      return `${peers} cannot pass requests for routes to ${name}: open ${proxyPort(node)} there`;
    case SymptomKind.SYMPTOM_PROXY_PORT_OUT:
      return `${name} cannot pass requests for routes to ${peers}: let it reach their ${proxyPort(firstPeer)}`;
    case SymptomKind.SYMPTOM_RAFT:
      return node.spec?.role === NodeRole.NODE_ROLE_MANAGER
        ? `${name} is to be a manager, but does not keep up with the others: see creel info there`
        : `${name} is to be a worker, but has not left the managers: they need a majority without it`;
    case SymptomKind.SYMPTOM_FLAPPING:
      return `${name} goes down and comes back again and again: check its network, its power and its load`;
    case SymptomKind.SYMPTOM_CUT_OFF:
      return `${name} runs, as ${peers} can connect to it: check its network path to the leader, and run creel info there`;
    case SymptomKind.SYMPTOM_SLOW_DISK:
      return `the disk of ${name} takes ${seconds} s for an fsync, which delays changes and elections: check its I/O load and its provider's IOPS limit`;
    case SymptomKind.SYMPTOM_STARVED:
      return `creeld runs on ${name}, but responds too slowly: check the CPU usage, steal time and swapping there; if it is idle, run creel doctor --cluster`;
    case SymptomKind.SYMPTOM_CLOCK:
      return `the clock of ${name} is ${offsetText(seconds)} that of ${peers}: run chrony or systemd-timesyncd on every node`;
    default:
      return "has a fault that only a newer release of Creel can name";
  }
}

function offsetText(seconds: number): string {
  const amount = Math.abs(seconds);
  return `${amount < 120 ? `${amount} s` : `${Math.round(amount / 60)} minutes`} ${seconds > 0 ? "ahead of" : "behind"}`;
}

/** Raft may not miss a manager with a closed port while its old connections last, but it could not take part in an election. */
export function quorumWarning(view: StoreView, node: Node): string[] {
  const { SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT, SYMPTOM_RAFT } = SymptomKind;
  const kinds: SymptomKind[] = [SYMPTOM_CLUSTER_PORT_IN, SYMPTOM_CLUSTER_PORT_OUT, SYMPTOM_RAFT];
  const isCutOff = ({ id }: Node): boolean =>
    view
      .of(NODE_TROUBLES)
      .get(id)
      ?.symptoms.some(({ kind }) => kinds.includes(kind)) ?? false;
  const managers = view.nodes().filter(({ manager }) => manager);
  const working = managers.filter((each) => isReady(each) && !isCutOff(each)).length;
  return node.manager && isCutOff(node) && working > 0 && working - 1 <= managers.length / 2
    ? [`only ${working} of ${managers.length} managers work: one more lost manager would stop the cluster`]
    : [];
}
