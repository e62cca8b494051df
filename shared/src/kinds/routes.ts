import {
  AcmeAccount,
  AcmeCertificate,
  ClusterCertificate,
  HttpSettings,
  Maintenance,
  NodePause,
  SiteAuthority,
} from "../gen/creel/cluster/v1/routes.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";

/** The id of the singleton {@link HTTP_SETTINGS} and {@link SITE_AUTHORITY} objects. */
export const SINGLETON_ID = "cluster";

export const HTTP_SETTINGS: Kind<HttpSettings> = defineKind("http-settings", HttpSettings);
export const SITE_AUTHORITY: Kind<SiteAuthority> = defineKind("site-authority", SiteAuthority);
export const CLUSTER_CERTIFICATES: Kind<ClusterCertificate> = defineKind(
  "cluster-certificate",
  ClusterCertificate,
);
export const ACME_ACCOUNTS: Kind<AcmeAccount> = defineKind("acme-account", AcmeAccount);
export const ACME_CERTIFICATES: Kind<AcmeCertificate> = defineKind("acme-certificate", AcmeCertificate);
export const MAINTENANCES: Kind<Maintenance> = defineKind("route-maintenance", Maintenance);
export const NODE_PAUSES: Kind<NodePause> = defineKind("node-pause", NodePause);

const DEFAULTS = Object.freeze(HttpSettings.fromPartial({ id: SINGLETON_ID }));

/** The cluster's settings for routes. */
export function httpSettings(view: { of<T extends Stored>(kind: Kind<T>): Objects<T> }): HttpSettings {
  return view.of(HTTP_SETTINGS).get(SINGLETON_ID) ?? DEFAULTS;
}

/** The port for proxy-to-proxy traffic, derived from the node's cluster port. */
export function proxyPort(clusterPort: number): number {
  return clusterPort > 65_525 ? clusterPort - 10 : clusterPort + 10;
}

/** Applies {@link proxyPort} to a node's `HOST:PORT`. */
export function proxyAddress(addr: string): string {
  return addr.replace(/(?<!\d)\d+$/, (port) => String(proxyPort(Number(port))));
}
