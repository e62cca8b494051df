// Imports the TLS certificates that a project's own reverse proxy serves.

import { backoff, type Millis } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { CertificateSearch } from "@creel/shared/gen/cluster/v1/docker.ts";
import { AcmeCertificate, type SignedCertificate } from "@creel/shared/gen/cluster/v1/routes.ts";
import { write } from "@creel/shared/kind";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import { ACME_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import type { NodeConnector } from "@creel/shared/tls";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import { acceptsTraffic, type StoreView } from "../../../state/store/mod.ts";
import { hostsWithHttps } from "../../network/sites/certificates.ts";
import { HTTPS_PORT, publisherOf, publishes, routesChanged } from "../../network/sites/claims.ts";
import { parseCertificate } from "../../network/sites/secrets.ts";
import { callDocker } from "./nodes.ts";
import type { MigrationDraft } from "./plan/draft.ts";

const TIMEOUT_MS = 120_000;
/** Poll often at first, while the proxy may be starting or ordering certificates. Later it only renews them. */
const POLL_INTERVAL_MS = { first: 2_000, longest: 3_600_000 };

/** The valid certificates whose private key was found, by host. */
export async function servedCertificates(
  peers: NodeConnector,
  view: StoreView,
  byNode: Record<string, CertificateSearch>,
  now: Millis,
): Promise<Map<string, SignedCertificate>> {
  const found = new Map<string, SignedCertificate>();
  for (const [nodeId, value] of Object.entries(byNode)) {
    const node = view.node(nodeId);
    const response =
      node &&
      (await callDocker(peers, node, { $case: "findCertificates", value }, { timeoutMs: TIMEOUT_MS }));
    for (const host of value.hosts) {
      try {
        const signed = parseCertificate(response?.certificates[host] ?? "", host);
        if (signed.notAfter > (found.get(host)?.notAfter ?? now)) found.set(host, signed);
      } catch {
        // No certificate, or a default one for another name. The plan reports the host as having none.
      }
    }
  }
  return found;
}

/**
 * While a service has port 443, Creel cannot order certificates. So it keeps copies of those that the service has for routed and
 * migrated hosts, and serves them once it gets the port.
 */
export function adoptCertificates(): Controller {
  let polls = 0;
  return {
    concerns(changes) {
      const isDue =
        routesChanged(changes) ||
        changes.services.values().some(({ after }) => publishes(after?.spec, HTTPS_PORT));
      if (isDue) polls = 0;
      return isDue;
    },
    async run({ view, peers, propose, clock }) {
      const proxy = publisherOf(view(), HTTPS_PORT);
      if (!proxy) return undefined;
      const migrated = view()
        .list(DOCKER_ORIGINS)
        .flatMap(({ plan }) => plan?.sites ?? []);
      const hosts = [...new Set([...hostsWithHttps(view()), ...migrated.flatMap(({ host }) => host || [])])];
      if (hosts.length === 0) return undefined;
      const task = view().recordsOfService(proxy.id).find(acceptsTraffic);
      const node = view().node(task?.nodeId ?? "");
      const search = node ? { [node.id]: { hosts, containerIds: [], taskId: task?.id } } : {};
      const writes = certificateWrites(await servedCertificates(peers, view(), search, clock.now()), view());
      if (writes.length > 0) await propose([write(writes)]);
      return clock.now() + backoff(POLL_INTERVAL_MS.first, POLL_INTERVAL_MS.longest, ++polls);
    },
  };
}

/**
 * Imported certificates count as another CA's, so ACME replaces them as soon as it can. They never overwrite one that Creel
 * ordered.
 */
export function certificateWrites(found: Map<string, SignedCertificate>, view: StoreView): ObjectWrite[] {
  return [...found].flatMap(([id, signed]) => {
    const stored = view.of(ACME_CERTIFICATES).get(id);
    if (stored?.signed && (stored.directory !== "" || stored.signed.chain === signed.chain)) return [];
    return ACME_CERTIFICATES.put(AcmeCertificate.fromPartial({ ...stored, id, signed, directory: "" }));
  });
}

/** Adds each host's certificate, or the risk of having none, to the plan. */
export function planCertificates(
  { view, plan, lines, risks, routes }: MigrationDraft,
  found: Map<string, SignedCertificate>,
): void {
  const hasAcme = httpSettings(view).acmeEmail !== "";
  const advice = "run creel swarm update --acme-email ADDRESS";
  for (const host of new Set(Object.values(plan.certificates).flatMap(({ hosts }) => hosts))) {
    if (view.of(ACME_CERTIFICATES).get(host)?.signed) continue;
    const signed = found.get(host);
    const isRedirected = routes.some((route) => route.host === host && route.https === "redirect");
    if (signed)
      lines.add(
        `copy the certificate of ${host}, valid until ${new Date(signed.notAfter).toISOString().slice(0, 10)}${hasAcme ? "" : `; to have it renewed, ${advice}`}`,
      );
    else if (plan.ports.includes("443/tcp"))
      risks.add(
        `the certificate and key of ${host} were not found, so browsers warn until ${hasAcme ? "a new one is issued" : `you ${advice}`}`,
      );
    else if (!hasAcme && plan.ports.includes("80/tcp") && isRedirected)
      risks.add(
        `${host} has plain HTTP, and Creel would redirect it to HTTPS without a trusted certificate: ${advice}, or set the label creel.http.https=off`,
      );
  }
}
