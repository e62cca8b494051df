import { X509Certificate } from "node:crypto";
import type { TlsInfo } from "@creel/shared/api/swarm";
import type { Cluster, Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { publicKeyOf, subjectOf } from "@creel/shared/tls";

/** Docker's `TLSInfo` of the cluster: its root CA, or the new one during a CA rotation. */
export function clusterTls({ rootCa }: Cluster): TlsInfo | undefined {
  const pem = Buffer.from((rootCa?.rotation ?? rootCa)?.certificate ?? "").toString();
  if (pem === "") return undefined;
  const root = new X509Certificate(pem);
  return {
    TrustRoot: pem,
    CertIssuerSubject: subjectOf(root).toString("base64"),
    CertIssuerPublicKey: publicKeyOf(root).toString("base64"),
  };
}

/** Docker's `TLSInfo` of a node: the root CA that the node reports to trust. */
export function nodeTls({ description }: Node): TlsInfo | undefined {
  if (!description?.tls) return undefined;
  const { root, issuerSubject, issuerKey } = description.tls;
  return {
    TrustRoot: Buffer.from(root).toString(),
    CertIssuerSubject: Buffer.from(issuerSubject).toString("base64"),
    CertIssuerPublicKey: Buffer.from(issuerKey).toString("base64"),
  };
}
