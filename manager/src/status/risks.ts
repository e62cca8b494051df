// Risks: nothing is wrong yet, but one ordinary event would stop the cluster or lose data. They are no problems, and begin no alert.
import { plural } from "@creel/shared/amounts";
import type { Risk } from "@creel/shared/api/status";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import { hostnameOf } from "@creel/shared/node-name";
import { allRecordedHoldings } from "../backups/inventory.ts";
import { configIn } from "../backups/settings.ts";
import { hasLeft, type StoreView } from "../store/mod.ts";
import { clusterSubject, nodeSubject } from "./nodes.ts";

const MAX_RISKS = 50;
const NAMED_VOLUMES = 3;

const CHECKS: ((view: StoreView) => Risk[])[] = [
  twoManagers,
  sharedHostnames,
  dataWithoutBackups,
  refusedAlerts,
];

/** Runs all checks for risks. */
export function risksOf(view: StoreView): Risk[] {
  return CHECKS.flatMap((check) => check(view)).slice(0, MAX_RISKS);
}

function refusedAlerts(view: StoreView): Risk[] {
  const refusing = view
    .of(ALERT_RECEIVERS)
    .list()
    .filter(({ refused }) => refused);
  return refusing.map(({ id, error }) => ({
    Kind: "alerts-refused",
    Subject: clusterSubject(view),
    Summary: `the receiver ${id} has refused the last alert: ${error}`,
    Advice: `replace it: creel alert rm ${id}, then creel alert add URL`,
  }));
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

function dataWithoutBackups(view: StoreView): Risk[] {
  if (configIn(view)?.repository) return [];
  const holdings = allRecordedHoldings(view).filter(({ included }) => included);
  const names = [...new Set(holdings.map(({ name }) => name))];
  if (names.length === 0) return [];
  const more = names.length > NAMED_VOLUMES ? ` and ${names.length - NAMED_VOLUMES} more` : "";
  return [
    {
      Kind: "no-backups",
      Subject: { Kind: "backups", ID: "", Name: "backups" },
      Summary: `there are no backups of ${plural(names.length, "volume")}: ${names.slice(0, NAMED_VOLUMES).join(", ")}${more}`,
      Advice: "choose where they go: creel backup init REPOSITORY",
    },
  ];
}
