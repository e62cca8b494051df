// Parses the secrets that routes refer to: basic-auth users and certificates. Errors never quote a secret's value.

import { createHash, createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { invalid, messageOf } from "@creel/shared";
import type { Secret, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ProxyUser, SignedCertificate } from "@creel/shared/gen/cluster/v1/routes.ts";
import { ANY_HOST, type LabelledRoute, nameCandidates } from "@creel/shared/policy";
import { decodeText } from "@creel/shared/text";
import { dataOf } from "../../../state/secrets-and-configs.ts";
import type { StoreView } from "../../../state/store/mod.ts";

const MAX_USERS = 1_000;
/** Each increment doubles the verification time, and all sites on a node share one bcrypt thread. */
const MAX_BCRYPT_COST = 14;
const MAX_CHAIN = 10;
/** Certificates with a shorter lifetime are renewed after half of it, others after two thirds. */
const SHORT_LIFE_MS = 10 * 86_400_000;
const PEM = /-----BEGIN ([A-Z ]{1,30})-----[^-]*-----END \1-----/g;

/** Resolves a secret name from a service's label. */
export function secretNamed(view: StoreView, spec: ServiceSpec, name: string): Secret | undefined {
  return nameCandidates(spec, name)
    .map((candidate) => view.secretByName(candidate))
    .find(Boolean);
}

/** The parsed secrets of a route. */
export interface RouteSecrets {
  users: ProxyUser[];
  certificate: SignedCertificate | undefined;
  /** Why a secret could not be read; empty on success. If the users are unreadable, all requests are denied. */
  error: string;
}

const NONE: RouteSecrets = { users: [], certificate: undefined, error: "" };
const cache = new WeakMap<LabelledRoute, { secrets: (Secret | undefined)[]; read: RouteSecrets }>();

/** Cached: returns the same object until the route or its secrets change. */
export function secretsOf(view: StoreView, spec: ServiceSpec, route: LabelledRoute): RouteSecrets {
  if (route.basicAuth === "" && route.certificate.length === 0) return NONE;
  const secrets = [route.basicAuth, ...route.certificate].map((name) => secretNamed(view, spec, name));
  const before = cache.get(route);
  if (before?.secrets.every((secret, i) => secret === secrets[i])) return before.read;
  const read = readSecrets(view, spec, route);
  cache.set(route, { secrets, read });
  return read;
}

export function readSecrets(
  view: StoreView,
  spec: ServiceSpec,
  route: LabelledRoute,
  value: (secret: Secret) => Uint8Array | undefined = dataOf,
): RouteSecrets {
  let error = "";
  function read<T>(names: string[], parse: (text: string, salt: string) => T): T | undefined {
    if (names.length === 0) return undefined;
    try {
      const secrets = names.map((name) => secretNamed(view, spec, name));
      if (secrets.includes(undefined)) throw invalid("it does not exist");
      return parse(
        secrets.map((secret) => decodeText(value(secret!) ?? new Uint8Array())).join("\n"),
        secrets[0]!.id,
      );
    } catch (thrown) {
      error ||= `secret ${names.join(", ")} of route ${route.id}: ${messageOf(thrown)}`;
      return undefined;
    }
  }
  const users = read(route.basicAuth === "" ? [] : [route.basicAuth], parseUsers) ?? [];
  const certificate = read(route.certificate, (text) => parseCertificate(text, route.host));
  return { users, certificate, error };
}

/**
 * Parses `USER:PASSWORD` lines. Passwords may be hashed with `htpasswd -B`; others are hashed here, so nodes never get
 * plaintext.
 */
function parseUsers(text: string, salt: string): ProxyUser[] {
  const users: ProxyUser[] = [];
  for (const [i, line] of text.split(/\r?\n/).entries()) {
    if (line.trim() === "" || line.startsWith("#")) continue;
    const [, name, password] = /^([^:]+):(.+)$/s.exec(line) ?? [];
    if (!name || !password) throw invalid(`line ${i + 1} is not USER:PASSWORD`);
    const cost = /^\$2[aby]\$(\d\d)\$[./A-Za-z0-9]{53}$/.exec(password.trimEnd())?.[1];
    if (Number(cost) > MAX_BCRYPT_COST)
      throw invalid(`line ${i + 1} has a bcrypt cost above ${MAX_BCRYPT_COST}`);
    if (!cost && /^(\$\$?\w{1,10}\$|\{S?SHA\})/.test(password))
      throw invalid(`line ${i + 1} has a hash that is not bcrypt: make it with htpasswd -nB USER`);
    const digest = () => createHash("sha256").update(salt).update(password).digest("base64");
    if (users.push({ name, hash: cost ? password.trimEnd() : `sha256:${salt}:${digest()}` }) > MAX_USERS)
      throw invalid(`it has more than ${MAX_USERS} users`);
  }
  if (users.length === 0) throw invalid("it has no line USER:PASSWORD");
  return users;
}

/** Reads a certificate, its chain and its key, in any order, and checks that they are for the host. */
export function parseCertificate(text: string, host: string): SignedCertificate {
  const blocks = [...text.matchAll(PEM)];
  const pems = blocks.filter(([, kind]) => kind === "CERTIFICATE").map(([pem]) => pem);
  if (pems.length === 0 || pems.length > MAX_CHAIN)
    throw invalid(`it needs 1 to ${MAX_CHAIN} certificates in PEM`);
  const key = parseKey(blocks.find(([, kind = ""]) => kind.endsWith("PRIVATE KEY"))?.[0]);
  const chain = pems.map((pem) => new X509Certificate(pem));
  const leaf = chain.find((certificate) => certificate.checkPrivateKey(key));
  if (!leaf) throw invalid("its private key does not match its certificate");
  const covers = host.startsWith("*.")
    ? leaf.subjectAltName?.toLowerCase().split(", ").includes(`dns:${host}`)
    : leaf.checkHost(host, { subject: "never", partialWildcards: false });
  if (!covers && host !== ANY_HOST)
    throw invalid(`its certificate is not for ${host}, but for ${leaf.subjectAltName ?? "no name"}`);
  const [notBefore, notAfter] = [leaf.validFromDate.getTime(), leaf.validToDate.getTime()];
  return {
    chain: [leaf, ...chain.filter((other) => other !== leaf)].join(""),
    key: key.export({ type: "pkcs8", format: "pem" }).toString(),
    issuer: /^CN=(.*)$/m.exec(leaf.issuer ?? "")?.[1] ?? leaf.issuer ?? "",
    notBefore,
    notAfter,
    renewAt: Math.round(
      notBefore + (notAfter - notBefore) * (notAfter - notBefore < SHORT_LIFE_MS ? 1 / 2 : 2 / 3),
    ),
  };
}

function parseKey(pem: string | undefined): KeyObject {
  if (pem === undefined || pem.includes("ENCRYPTED"))
    throw invalid("it needs a private key in PEM, without a password");
  const key = createPrivateKey(pem);
  const { namedCurve = "", modulusLength = 0 } = key.asymmetricKeyDetails ?? {};
  const isRsa = key.asymmetricKeyType === "rsa" && modulusLength >= 2048 && modulusLength <= 4096;
  if (isRsa || ["prime256v1", "secp384r1"].includes(namedCurve) || key.asymmetricKeyType === "ed25519")
    return key;
  throw invalid("its key is not RSA of 2048 to 4096 bits, P-256, P-384 or Ed25519");
}
