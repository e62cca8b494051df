import { X509Certificate } from "node:crypto";
import type { NodeTls } from "../gen/creel/cluster/v1/objects.ts";

const PEM = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** A node's trusted root and the issuer of its certificate, which it reports to the managers. */
export function nodeTlsInfo({ certificate, root }: { certificate: string; root: string }): NodeTls {
  const leaf = new X509Certificate(certificate);
  const issuer = issuerOf(leaf, root);
  return {
    root: Buffer.from(root),
    issuerSubject: issuer ? subjectOf(issuer) : Buffer.alloc(0),
    issuerKey: issuer ? publicKeyOf(issuer) : Buffer.alloc(0),
    validFrom: Date.parse(leaf.validFrom),
  };
}

/** The certificate in `roots` (PEM) that signed `leaf`, if any. */
export function issuerOf(leaf: X509Certificate, roots: string): X509Certificate | undefined {
  return (roots.match(PEM) ?? [])
    .map((pem) => new X509Certificate(pem))
    .find((candidate) => leaf.checkIssued(candidate) && leaf.verify(candidate.publicKey));
}

/** A certificate's public key: SubjectPublicKeyInfo in DER. */
export function publicKeyOf(certificate: X509Certificate): Buffer {
  return certificate.publicKey.export({ type: "spki", format: "der" });
}

/** A certificate's subject in DER: the sixth element, after version, serial number, algorithm, issuer and validity. */
export function subjectOf({ raw }: X509Certificate): Buffer {
  const body = element(raw, element(raw, 0).start);
  let at = body.start;
  if (raw[at] === 0xa0) at = element(raw, at).end;
  for (let i = 0; i < 4; i++) at = element(raw, at).end;
  return raw.subarray(at, element(raw, at).end);
}

/** The range of the contents of the DER element at `at`. */
function element(der: Buffer, at: number): { start: number; end: number } {
  const first = der[at + 1]!;
  if (first < 0x80) return { start: at + 2, end: at + 2 + first };
  const size = first & 0x7f;
  const start = at + 2 + size;
  return { start, end: start + der.readUIntBE(at + 2, size) };
}
