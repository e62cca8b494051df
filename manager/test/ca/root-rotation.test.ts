import assert from "node:assert/strict";
import { generateKeyPairSync, X509Certificate } from "node:crypto";
import { seededRandom, systemRandom } from "@creel/shared";
import { NodeRole, RootCa } from "@creel/shared/gen/cluster/v1/objects.ts";
import { nodeTlsInfo, publicKeyOf } from "@creel/shared/tls";
import {
  issueCertificate,
  newCertificateRequest,
  newRoot,
  ROOT_BACKDATE_MS,
  type RootKeys,
} from "../../src/cluster/ca/certificates.ts";
import { newRotation, signerOf, trustedRoots } from "../../src/cluster/ca/root-rotation.ts";
import { pinnedDigest, rootDigest } from "../../src/cluster/ca/tokens.ts";
import { newUnlockKey, parseUnlockKey } from "../../src/cluster/ca/unlock-key.ts";

const NOW = Date.UTC(2026, 10, 24);
const LIFE = 3_600_000;

async function rootCa(): Promise<RootCa> {
  const root = await newRoot("cluster1", NOW, systemRandom);
  const certificate = Buffer.from(root.certificate);
  return RootCa.fromPartial({ certificate, key: Buffer.from(root.key) });
}

const rotate = (current: RootCa, given?: RootKeys) =>
  newRotation(current, given, "cluster1", NOW, systemRandom);

async function leafOf(current: RootCa): Promise<X509Certificate[]> {
  const { csr } = await newCertificateRequest();
  const { root, intermediate } = signerOf(current);
  const subject = { nodeId: "node1", role: NodeRole.NODE_ROLE_WORKER, clusterId: "cluster1" };
  const chain = (await issueCertificate(root, csr, subject, LIFE, NOW, systemRandom)) + intermediate;
  return chain.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g)!.map((pem) => new X509Certificate(pem));
}

describe("ca/root-rotation", () => {
  it("during a rotation, nodes that trust the old root, the new one or both accept a certificate", async () => {
    const current = await rootCa();
    const [alone, ...none] = await leafOf(current);
    assert.deepEqual(none, []);
    assert.equal(trustedRoots(current).toString(), current.certificate.toString());

    const rotation = await rotate(current);
    const changing = { ...current, rotation };
    const [leaf, cross] = await leafOf(changing);
    const [old, next] = [current, rotation].map(
      ({ certificate }) => new X509Certificate(Buffer.from(certificate)),
    );
    assert.ok(leaf!.checkIssued(next!) && leaf!.verify(next!.publicKey));
    assert.ok(leaf!.checkIssued(cross!) && cross!.checkIssued(old!) && cross!.verify(old!.publicKey));
    assert.ok(!alone!.verify(next!.publicKey));
    assert.deepEqual(rotation.issuerKey, publicKeyOf(next!));
    assert.equal(pinnedDigest(rotation.workerToken), rootDigest(rotation.certificate));

    const both = trustedRoots(changing).toString();
    assert.deepEqual(
      nodeTlsInfo({ certificate: leaf!.toString(), root: both }).issuerKey,
      publicKeyOf(next!),
    );
    assert.deepEqual(
      nodeTlsInfo({ certificate: alone!.toString(), root: both }).issuerKey,
      publicKeyOf(old!),
    );
    assert.equal(nodeTlsInfo({ certificate: alone!.toString(), root: next!.toString() }).issuerKey.length, 0);
  });

  it("accepts a valid root given by the user, and refuses others", async () => {
    const current = await rootCa();
    const mine = await newRoot("mine", NOW, systemRandom);
    const rotation = await rotate(current, mine);
    assert.equal(rotation.certificate.toString(), mine.certificate);
    const refused = (given: RootKeys, message: RegExp) =>
      assert.rejects(rotate(current, given), { code: "invalid_parameter", message });
    const other = await newRoot("other", NOW, systemRandom);
    await refused({ ...mine, key: other.key }, /does not belong to the CA certificate/);
    await refused({ ...mine, certificate: mine.certificate + other.certificate }, /exactly one/);
    await refused({ ...mine, key: "nonsense" }, /cannot parse/);
    await refused(await newRoot("late", NOW + ROOT_BACKDATE_MS + LIFE, systemRandom), /not now/);
    const [leaf] = await leafOf(current);
    await refused({ ...mine, certificate: leaf!.toString() }, /not a CA certificate/);
    const { privateKey } = generateKeyPairSync("ed25519");
    await refused(
      { ...mine, key: privateKey.export({ type: "pkcs8", format: "pem" }).toString() },
      /does not belong to/,
    );
  });
});

describe("ca/unlock-key", () => {
  it("has Docker's format; anything else is refused", () => {
    const key = newUnlockKey(seededRandom(1));
    assert.match(key, /^SWMKEY-1-[A-Za-z0-9+/]{43}$/);
    assert.equal(parseUnlockKey(` ${key}\n`).length, 32);
    for (const text of ["", "SWMKEY-1-", key.slice(0, -1), key.replace("-1-", "-2-"), `${key}=`])
      assert.throws(() => parseUnlockKey(text), { code: "invalid_parameter" });
  });
});
