// Records the nodes to which visitors cannot connect, for `creel status` and alerts.
import { maxOf } from "@creel/shared";
import type { Risk } from "@creel/shared/api/status";
import { portsText } from "@creel/shared/firewall";
import type { ClosedPorts } from "@creel/shared/gen/cluster/v1/site_ports.ts";
import { write } from "@creel/shared/kind";
import { CLOSED_PORTS } from "@creel/shared/kinds/closed-ports";
import type { NodeConnector } from "@creel/shared/tls";
import type { DetectedProblem } from "../../../diagnostics/causes/problem.ts";
import { clusterSubject, nodeSubject } from "../../../diagnostics/status/nodes.ts";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { checkExposure, isBehindProxies, routePorts } from "./exposure.ts";

const INTERVAL_MS = 60_000;
/** A short interval, used while the first routes' proxies start and to confirm a closed port. */
const RECHECK_MS = 5_000;
/** While a port is closed, so that a fix shows quickly. */
const CLOSED_INTERVAL_MS = 15_000;
const ALERT_DELAY_MS = 60_000;
const MAX_CAUSES = 5;

/** Checks the nodes while there are routes. A port counts as closed after two checks in a row. */
export function closedPortsWatch(peers: NodeConnector): Controller {
  let isWatching = false;
  let checkedAt = Number.NEGATIVE_INFINITY;
  let suspects = new Set<string>();
  return {
    concerns: ({ services }) => services.size > 0,
    async run(context) {
      const { clock, logger } = context;
      // Debounce, so that the many changes of a deployment trigger only one check.
      if (isWatching && Math.abs(clock.now() - checkedAt) < RECHECK_MS) return checkedAt + RECHECK_MS;
      checkedAt = clock.now();
      const view = context.view();
      const isFirst = !isWatching;
      isWatching = routePorts(view).length > 0;
      const found = await checkExposure(view, peers, logger);
      const stored = view.of(CLOSED_PORTS);
      const closed = found.filter(({ Cause }) => Cause);
      const puts = closed.flatMap(({ NodeID: id, Closed: ports, Cause: cause = "" }) => {
        if (!suspects.has(id) || stored.get(id)?.cause === cause) return [];
        const since = stored.get(id)?.since ?? clock.now();
        return CLOSED_PORTS.put({ id, meta: undefined, since, ports, cause });
      });
      const isResolved = ({ id }: ClosedPorts): boolean =>
        !isWatching ||
        !view.node(id) ||
        found.some(({ NodeID, Cause, Unchecked }) => NodeID === id && !Cause && !Unchecked);
      const resolved = stored.list().filter(isResolved);
      const writes = [...puts, ...resolved.map(({ id }) => CLOSED_PORTS.remove(id))];
      const isUnconfirmed = closed.some(({ NodeID }) => !suspects.has(NodeID));
      suspects = new Set(closed.map(({ NodeID }) => NodeID));
      if (writes.length > 0) await context.propose([write(writes)]);
      if (!isWatching) return undefined;
      if (isFirst || isUnconfirmed) return clock.now() + RECHECK_MS;
      return clock.now() + (closed.length > 0 ? CLOSED_INTERVAL_MS : INTERVAL_MS);
    },
  };
}

/** Reports a problem if every ready node blocks visitors. If any site uses HTTPS, only the HTTPS port counts. */
export function firewallProblems(view: StoreView): DetectedProblem[] {
  const records = view.list(CLOSED_PORTS).filter(({ id }) => isReady(view.node(id)));
  if (records.length === 0 || isBehindProxies(view)) return [];
  const port = routePorts(view).at(-1) ?? 0;
  if (records.filter(({ ports }) => ports.includes(port)).length < view.nodes().filter(isReady).length)
    return [];
  return [
    {
      ID: "sites-hidden",
      Kind: "sites-hidden",
      Severity: "critical",
      Subject: clusterSubject(view),
      Summary: "a firewall blocks visitors from your sites",
      since: maxOf(records.map(({ since }) => since)),
      alertDelay: ALERT_DELAY_MS,
      causes: () =>
        records
          .map(({ cause }) => cause)
          .sort()
          .slice(0, MAX_CAUSES),
    },
  ];
}

/** Ports that are closed on only some nodes are a risk, not a problem: they may be intended, as on a node that is not in DNS. */
export function closedPortRisks(view: StoreView): Risk[] {
  if (firewallProblems(view).length > 0) return [];
  return view.list(CLOSED_PORTS).flatMap(({ id, ports, cause }): Risk[] => {
    const node = view.node(id);
    if (!node || !isReady(node)) return [];
    const Subject = nodeSubject(node);
    const Summary = `visitors cannot connect to ${ports.length > 0 ? portsText(ports) : "published ports"} of ${Subject.Name}`;
    return [{ Kind: "closed-ports", Subject, Summary, Advice: cause }];
  });
}
