import { isSmtpUrl } from "@creel/shared/smtp-url";
import { type IdentitySource, type NodeConnector, tlsNodeConnector } from "@creel/shared/tls";
import type { RaftOptions } from "node-raft-server";
import { issueCertificate } from "../cluster/ca/certificates.ts";
import { NO_PROXIES, type Proxies } from "../cluster/outbound.ts";
import { type OpenDnsProvider, systemDnsProviders } from "../features/network/dns/providers/choice.ts";
import { legoOrders, type OrderByDns } from "../features/network/sites/acme/lego.ts";
import { type FindDnsProviders, legoProviders } from "../features/network/sites/acme/providers.ts";
import { systemWeb, type Web } from "../features/network/sites/web.ts";
import { sendEmail } from "../features/operations/alerts/email.ts";
import { type CallWebhook, webhookCaller } from "../features/operations/alerts/webhook.ts";
import { diskFiles, type Files } from "./files.ts";

/** A manager's external dependencies, apart from its node's server. The simulator replaces them. */
export interface ManagerDependencies {
  peers: NodeConnector;
  files: Files;
  callWebhook: CallWebhook;
  /** Signs a node's certificate request with the cluster's root. */
  issueCertificate: typeof issueCertificate;
  /** For ordering the certificates of routes. */
  web: Web;
  orderByDns: OrderByDns;
  findDnsProviders: FindDnsProviders;
  /** For managing the DNS records of published hosts. */
  openDnsProvider: OpenDnsProvider;
  /** Carries the Raft messages of the member `id`; default: gRPC on the node's port. */
  raftTransport?: (id: number) => RaftOptions["transport"];
}

/** The dependencies in `options`, with the real ones as defaults. */
export function dependenciesOf({
  identity,
  proxies = () => NO_PROXIES,
  dependencies,
}: {
  identity: IdentitySource;
  proxies?: () => Proxies;
  dependencies?: Partial<ManagerDependencies>;
}): ManagerDependencies {
  return {
    peers: tlsNodeConnector(identity),
    files: diskFiles,
    callWebhook: (request, signal) =>
      (isSmtpUrl(request.url) ? sendEmail : webhookCaller(proxies))(request, signal),
    web: systemWeb(proxies),
    orderByDns: legoOrders(proxies),
    findDnsProviders: legoProviders,
    openDnsProvider: systemDnsProviders(proxies),
    issueCertificate,
    ...dependencies,
  };
}
