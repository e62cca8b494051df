// The certificates that a project's own reverse proxy serves.

import type { Millis } from "@creel/shared";
import type { MigrationPlan } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { SignedCertificate } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ACME_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import { policyOf } from "@creel/shared/policy";
import type { NodeConnector } from "@creel/shared/tls";
import { parseCertificate } from "../sites/secrets.ts";
import type { StoreView } from "../store/mod.ts";
import { askDocker } from "./nodes.ts";
import type { Draft } from "./plan/draft.ts";

const TIMEOUT_MS = 120_000;

/** By host, those that are valid and whose key was found. */
export async function servedCertificates(
  peers: NodeConnector,
  view: StoreView,
  plan: MigrationPlan,
  now: Millis,
): Promise<Map<string, SignedCertificate>> {
  const found = new Map<string, SignedCertificate>();
  for (const [nodeId, value] of Object.entries(plan.certificates)) {
    const node = view.node(nodeId);
    const answer =
      node && (await askDocker(peers, node, { $case: "findCertificates", value }, { timeoutMs: TIMEOUT_MS }));
    for (const host of value.hosts) {
      try {
        const signed = parseCertificate(answer?.certificates[host] ?? "", host);
        if (signed.notAfter > (found.get(host)?.notAfter ?? now)) found.set(host, signed);
      } catch {
        // none, or a default certificate for another name; the plan says that the host has none
      }
    }
  }
  return found;
}

/** Says for each host which certificate it will have. */
export function planCertificates(
  { view, plan, lines, risks, specs }: Draft,
  found: Map<string, SignedCertificate>,
): void {
  const hasAcme = httpSettings(view).acmeEmail !== "";
  const advice = "run creel swarm update --acme-email ADDRESS";
  for (const host of new Set(Object.values(plan.certificates).flatMap(({ hosts }) => hosts))) {
    if (view.of(ACME_CERTIFICATES).get(host)?.signed) continue;
    const signed = found.get(host);
    if (signed)
      lines.add(
        `copy the certificate of ${host}, valid until ${new Date(signed.notAfter).toISOString().slice(0, 10)}${hasAcme ? "" : `; to have it renewed, ${advice}`}`,
      );
    else if (plan.ports.includes("443/tcp"))
      risks.add(
        `the certificate and key of ${host} were not found, so browsers warn until ${hasAcme ? "a new one is issued" : `you ${advice}`}`,
      );
    else if (
      !hasAcme &&
      plan.ports.includes("80/tcp") &&
      specs.some((spec) =>
        policyOf(spec).routes.some((route) => route.host === host && route.https === "redirect"),
      )
    )
      risks.add(
        `${host} has plain HTTP, and Creel would redirect it to HTTPS without a trusted certificate: ${advice}, or set the label creel.http.https=off`,
      );
  }
}
