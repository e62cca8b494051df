// The checklist's items for the cluster. They apply once it runs a service.
import type { Risk, RiskKind } from "@creel/shared/api/status";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import { httpSettings } from "@creel/shared/kinds/routes";
import { hostnameOf } from "@creel/shared/node-name";
import { shortList } from "../../../diagnostics/causes/placement.ts";
import { clusterSubject } from "../../../diagnostics/status/nodes.ts";
import { hasLeft, type StoreView } from "../../../state/store/mod.ts";
import { hostsWithHttps, isPublicName, wantsAcme } from "../../network/sites/certificates.ts";
import { claimsOf } from "../../network/sites/claims.ts";
import { configIn } from "../../volume-inventory/backup-settings.ts";
import { productionServices } from "./services.ts";

export function clusterChecks(view: StoreView): Risk[] {
  if (productionServices(view).length === 0) return [];
  const risks: Risk[] = [];
  const add = (Kind: RiskKind, Summary: string, Advice: string) =>
    risks.push({ Kind, Subject: clusterSubject(view), Summary, Advice });
  const nodes = view.nodes().filter((node) => !hasLeft(node));
  const { acmeEmail, trustedProxies } = httpSettings(view);

  const untrusted = hostsWithHttps(view).filter((host) => !acmeEmail && wantsAcme(view, host));
  if (untrusted.length > 0)
    add(
      "no-certificates",
      `browsers do not trust the certificates of ${shortList(untrusted)}`,
      "enable Let's Encrypt: creel swarm update --acme-email ADDRESS",
    );

  if (view.list(ALERT_RECEIVERS).length === 0)
    add(
      "no-alerts",
      "nobody is notified of problems",
      "add a webhook or an email address: creel alert add URL",
    );

  if (/^(local:)?\//.test(configIn(view)?.repository?.location ?? ""))
    add(
      "local-backups",
      "the backups are in a directory of the nodes, and may be lost together with the data",
      "unless it is mounted from another site, use sftp: or s3: with creel backup init REPOSITORY",
    );

  const workers = nodes
    .filter(({ manager }) => !manager)
    .map(hostnameOf)
    .sort();
  if (nodes.length - workers.length === 1 && workers.length >= 2)
    add(
      "one-manager",
      "the cluster has one manager, and replaces no task while that is down",
      `add two more: creel node promote ${workers.slice(0, 2).join(" ")}`,
    );

  // trusted proxies show that a load balancer is in front
  const isPublished = (host: string) =>
    [host, host.replace(/^[^.]+/, "*")].some((name) => view.of(PUBLISHED_HOSTS).get(name));
  const fixed = [...claimsOf(view).byHost.keys()].filter(
    (host) => isPublicName(host) && host !== "*" && !isPublished(host),
  );
  if (nodes.length > 1 && trustedProxies.length === 0 && fixed.length > 0)
    add(
      "no-dns-failover",
      `visitors of ${shortList(fixed)} would still go to a node that has failed`,
      "unless a load balancer or a floating address is in front: creel route dns publish NAME",
    );
  return risks;
}
