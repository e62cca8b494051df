import { CreelError, invalid } from "@creel/shared";
import { AcmeCertificate, type RenewCertificate } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { ACME_CERTIFICATES, httpSettings } from "@creel/shared/kinds/routes";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import { orderedAs, wantsAcme } from "./certificates.ts";
import { claimsOf } from "./claims.ts";

/** Requests an immediate order of a host's certificate, ignoring any backoff. Can also revoke the current certificate. */
export function renewCertificate(
  { host, revoke }: RenewCertificate,
  { view, clock }: RequestContext,
): Proposal {
  if (!claimsOf(view).byHost.has(host)) throw new CreelError("no_such_route", { host, more: "" });
  if (httpSettings(view).acmeEmail === "")
    throw invalid("no certificate is ordered until you run `creel swarm update --acme-email ADDRESS`");
  if (!wantsAcme(view, host))
    throw invalid(`${host} gets no certificate by ACME: see creel why route ${host}`);
  const id = orderedAs(view, host);
  const stored = view.of(ACME_CERTIFICATES).get(id) ?? AcmeCertificate.fromPartial({ id });
  const { signed, directory, revocations } = stored;
  if (revoke && !signed) throw invalid(`${host} has no ACME certificate to revoke`);
  const isNew = revoke && !revocations.some((each) => each.signed?.chain === signed?.chain);
  const requested: AcmeCertificate = {
    ...stored,
    isRequested: true,
    signed: signed && { ...signed, renewAt: Math.min(signed.renewAt, Math.round(clock.now())) },
    revocations: isNew ? [...revocations, { signed, directory }] : revocations,
  };
  return {
    actions: [write([ACME_CERTIFICATES.put(requested, stored.meta?.version ?? ABSENT)])],
    id: host,
    warnings: [],
  };
}
