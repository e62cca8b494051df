import { minOf } from "@creel/shared";
import type { SignedCertificate, SiteAuthority } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { CLUSTER_CERTIFICATES, SINGLETON_ID, SITE_AUTHORITY } from "@creel/shared/kinds/routes";
import { ANY_HOST } from "@creel/shared/policy";
import { selfSignedCa, serialNumber, signLeaf } from "../../../cluster/ca/certificates.ts";
import { exportKey, newKeys, x509 } from "../../../cluster/ca/signing-keys.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { hostsWithHttps } from "./certificates.ts";
import { routesChanged } from "./claims.ts";
import { parseCertificate } from "./secrets.ts";

const DAY_MS = 24 * 3_600_000;
const LIFETIME_MS = 90 * DAY_MS;
const CA_LIFETIME_MS = 20 * 365 * DAY_MS;
/** Maximum certificates per Raft entry. */
const BATCH = 50;
/** The name in the certificate for clients that send no SNI name or an unknown one. */
const PLACEHOLDER_NAME = "default.invalid";

/** Maintains a fallback certificate for each host, signed by the cluster's own CA. */
export function clusterCertificates(): Controller {
  return {
    concerns: routesChanged,
    async run(context) {
      const { clock } = context;
      const hosts = new Set(hostsWithHttps(context.view()));
      if (hosts.size > 0) hosts.add(ANY_HOST);
      const stored = context.view().of(CLUSTER_CERTIFICATES);
      const due = [...hosts].filter((host) => {
        // a certificate that is not yet valid was signed while the clock was ahead
        const { renewAt = 0, notBefore = 0 } = stored.get(host)?.signed ?? {};
        return renewAt <= clock.now() || notBefore > clock.now();
      });
      const unused = stored.list().filter(({ id }) => !hosts.has(id));
      const writes = unused.map(({ id }) => CLUSTER_CERTIFICATES.remove(id));
      for (const id of due.slice(0, BATCH)) {
        const signed = await sign(context, id);
        writes.push(CLUSTER_CERTIFICATES.put({ id, meta: undefined, signed }));
      }
      if (writes.length > 0) {
        await context.propose([write(writes)]);
        return clock.now();
      }
      return hosts.size === 0 ? undefined : minOf(stored.list().map(({ signed }) => signed!.renewAt));
    },
  };
}

async function ensureCa({ view, propose, clock, random }: ControllerContext): Promise<SiteAuthority> {
  const known = view().of(SITE_AUTHORITY).get(SINGLETON_ID);
  if (known) return known;
  const name = `CN=Creel sites ${view().cluster().id.slice(0, 12)}`;
  const fields = { serial: serialNumber(random), name, lifetime: CA_LIFETIME_MS, pathLength: 0 };
  const authority = { id: SINGLETON_ID, meta: undefined, ...(await selfSignedCa(fields, clock.now())) };
  await propose([write([SITE_AUTHORITY.put(authority, ABSENT)])]);
  return authority;
}

async function sign(context: ControllerContext, host: string): Promise<SignedCertificate> {
  const authority = await ensureCa(context);
  const now = context.clock.now();
  const { publicKey, privateKey } = await newKeys();
  const value = host === ANY_HOST ? PLACEHOLDER_NAME : host;
  const extensions = [
    new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]),
    new x509.SubjectAlternativeNameExtension([{ type: "dns", value }]),
  ];
  const leaf = { subject: "O=Creel", publicKey, extensions, notAfter: new Date(now + LIFETIME_MS) };
  const certificate = await signLeaf(authority, leaf, now, context.random);
  return parseCertificate(certificate + (await exportKey(privateKey)), host);
}
