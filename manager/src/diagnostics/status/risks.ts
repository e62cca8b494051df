// A risk means that nothing is wrong yet, but one ordinary event would stop the cluster or lose data. Risks raise no alerts.

import type { Risk } from "@creel/shared/api/status";
import type { Millis } from "@creel/shared/clock";
import { hostnameOf } from "@creel/shared/node-name";
import { acceptedRisksIn, policyOf } from "@creel/shared/policy";
import { formatCidr, hasLeft, overlaps, parseCidr, rangesOf, type StoreView } from "../../state/store/mod.ts";
import { fullNetworks } from "./full-networks.ts";
import { clusterSubject, nodeSubject } from "./nodes.ts";
import { memoryRisks } from "./out-of-memory.ts";
import { reusedAddresses } from "./reused-addresses.ts";
import type { StatusSource } from "./services.ts";

const MAX_RISKS = 50;

/** Runs all checks for risks, and leaves out those that the cluster or their service accepts. */
export function risksOf(view: StoreView, sources: readonly StatusSource[], now: Millis): Risk[] {
  const ofFeatures = sources.flatMap((source) => source.risks?.(view, now) ?? []);
  return [
    ...twoManagers(view),
    ...sharedHostnames(view),
    ...reusedAddresses(view),
    ...fullNetworks(view),
    ...overlappingNetworks(view),
    ...memoryRisks(view),
    ...ofFeatures,
  ]
    .filter((risk) => !isAccepted(view, risk))
    .slice(0, MAX_RISKS);
}

function isAccepted(view: StoreView, { Kind, Subject }: Risk): boolean {
  const { acceptedRisks } = policyOf(view.service(Subject.ID)?.spec);
  return [...acceptedRisksIn(view.cluster().spec?.labels), ...acceptedRisks].includes(Kind);
}

function twoManagers(view: StoreView): Risk[] {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  if (view.nodes().filter(({ manager }) => manager).length !== 2) return [];
  const worker = nodes.find(({ manager }) => !manager);
  return [
    {
      Kind: "two-managers",
      Subject: clusterSubject(view),
      Summary: "the cluster has two managers, and loses quorum if either fails",
      Advice: worker
        ? `add a third: creel node promote ${hostnameOf(worker)}`
        : "add a third with creel node add --role manager, or demote one",
    },
  ];
}

function overlappingNetworks(view: StoreView): Risk[] {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const routes = [...new Set(nodes.flatMap(({ description }) => description?.routedSubnets ?? []))]
    .flatMap((subnet) => parseCidr(subnet) ?? [])
    // a VPN's route to all of 10.0.0.0/8 does not tell where hosts are
    .filter(({ size }) => size > 8);
  return view.networks().flatMap((network): Risk[] => {
    const ranges = rangesOf(network);
    const route = routes.find((each) => ranges.some((range) => overlaps(each, range)));
    if (!route) return [];
    const { name, ingress } = network.spec;
    return [
      {
        Kind: "overlapping-network",
        Subject: clusterSubject(view),
        Summary: `network ${name} (${ranges.map(formatCidr).join(", ")}) overlaps a node's route to ${formatCidr(route)}, and hides hosts there from its containers`,
        Advice: ingress
          ? `while no service publishes a port, run: creel network rm ${name} && creel network create -d overlay --ingress ${name}`
          : "recreate it with another subnet; for a stack: creel down && creel up",
      },
    ];
  });
}

function sharedHostnames(view: StoreView): Risk[] {
  const nodes = view.nodes().filter((node) => node.description && !hasLeft(node));
  return [...Map.groupBy(nodes, hostnameOf)].flatMap(([name, [first, ...others]]): Risk[] => {
    if (others.length === 0) return [];
    return [
      {
        Kind: "shared-hostname",
        Subject: nodeSubject(first),
        Summary: `${others.length + 1} nodes have the host name ${name}, so commands and constraints cannot tell them apart`,
        Advice:
          "rename a machine with hostnamectl and restart its creeld, or remove a former node: creel node rm ID",
      },
    ];
  });
}
