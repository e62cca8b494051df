// Risks: nothing is wrong yet, but one ordinary event would stop the cluster or lose data. They are no problems, and begin no alert.

import type { Risk } from "@creel/shared/api/status";
import { hostnameOf } from "@creel/shared/node-name";
import { hasLeft, type StoreView } from "../store/mod.ts";
import { fullNetworks } from "./full-networks.ts";
import { clusterSubject, nodeSubject } from "./nodes.ts";
import type { StatusSource } from "./services.ts";

const MAX_RISKS = 50;

/** Runs all checks for risks. */
export function risksOf(view: StoreView, sources: readonly StatusSource[]): Risk[] {
  const ofFeatures = sources.flatMap((source) => source.risks?.(view) ?? []);
  return [...twoManagers(view), ...sharedHostnames(view), ...fullNetworks(view), ...ofFeatures].slice(
    0,
    MAX_RISKS,
  );
}

function twoManagers(view: StoreView): Risk[] {
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  if (view.nodes().filter(({ manager }) => manager).length !== 2) return [];
  const worker = nodes.find(({ manager }) => !manager);
  return [
    {
      Kind: "two-managers",
      Subject: clusterSubject(view),
      Summary: "the cluster has two managers, and stops if either is lost",
      Advice: worker
        ? `make a third: creel node promote ${hostnameOf(worker)}`
        : "add a third with creel node add --role manager, or demote one",
    },
  ];
}

function sharedHostnames(view: StoreView): Risk[] {
  const nodes = view.nodes().filter((node) => node.description && !hasLeft(node));
  return [...Map.groupBy(nodes, hostnameOf)].flatMap(([name, [first, ...others]]): Risk[] => {
    if (!first || others.length === 0) return [];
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
