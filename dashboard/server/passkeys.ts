// Registers passkeys and logs in with them. Nothing is stored until a link or a signature has been verified.
import { createHash } from "node:crypto";
import { isOutOfSequence } from "@creel/shared/errors";
import type { SharedDashboard } from "@creel/shared/gen/cluster/v1/dashboard.ts";
import { DASHBOARD_LOGINS, userOfLogin } from "@creel/shared/kinds/dashboard";
import {
  type AuthenticationResponseJSON,
  generateAuthenticationOptions,
  generateRegistrationOptions,
  type RegistrationResponseJSON,
  verifyAuthenticationResponse,
  verifyRegistrationResponse,
} from "@simplewebauthn/server";
import { COSEALG, decodeAttestationObject, isoBase64URL } from "@simplewebauthn/server/helpers";
import { CHALLENGE_MS, isFreshChallenge, newChallenge } from "./challenges.ts";
import type { Cluster, View } from "./cluster.ts";
import { HttpError } from "./http.ts";
import { authenticate, type Principal, startSession } from "./sessions.ts";

const ALGORITHMS = [COSEALG.EdDSA, COSEALG.ES256, COSEALG.RS256];
const INVALID_LINK = "this link has expired or was used already: ask an admin for a new one";
const UNKNOWN_PASSKEY = "this passkey is unknown or was revoked: ask an admin for a new link";
const NOT_VERIFIED = "the passkey could not be verified: try again";

/** A request from the login page. Its body is untrusted, and not validated yet. */
interface Attempt {
  cluster: Cluster;
  /** The latest state. */
  view: View;
  dashboard: SharedDashboard;
  from: string;
  body: { Link?: unknown; Response?: unknown };
}

type LoginRoute = (attempt: Attempt) => Promise<{ json?: object; cookie?: string }>;

/** The requests that need no login. */
export const LOGIN_ROUTES = new Map<string, LoginRoute>([
  ["POST /api/register/options", withRefusalsAudited("register", registrationOptions)],
  ["POST /api/register", withRefusalsAudited("register", register)],
  ["POST /api/login/options", loginOptions],
  ["POST /api/login", withRefusalsAudited("login", logIn)],
]);

function withRefusalsAudited(action: "register" | "login", route: LoginRoute): LoginRoute {
  return (attempt) =>
    route(attempt).catch((error: unknown) => {
      // the rest of the message is advice, or quotes the client's input
      if (error instanceof HttpError)
        attempt.cluster.audit(action, claimedLogin(attempt), attempt.from, error.message.split(":", 1)[0]);
      throw error;
    });
}

/** The login that the link or passkey names, before either is verified. */
function claimedLogin({ view, body: { Link, Response } }: Attempt): Principal["login"] | undefined {
  const logins = view.of(DASHBOARD_LOGINS);
  if (typeof Link === "string") return logins.get(Link.split(".", 1)[0]!);
  return logins.list().find(({ passkey }) => passkey && passkey.credentialId === Object(Response).id);
}

async function registrationOptions(attempt: Attempt) {
  const { user } = invited(attempt);
  const logins = attempt.view.of(DASHBOARD_LOGINS).list();
  const working = logins.flatMap(({ fingerprint, passkey }) =>
    passkey && fingerprint === user.fingerprint ? { id: passkey.credentialId } : [],
  );
  const json = await generateRegistrationOptions({
    ...challengeFor(attempt),
    rpName: "Creel",
    userName: user.name,
    userDisplayName: user.name,
    // the same for all links of a user, so that a device replaces a passkey that has ended
    userID: new Uint8Array(createHash("sha256").update(user.name).digest()),
    // a device would delete its working passkey before the managers have stored the new one
    excludeCredentials: working,
    authenticatorSelection: { residentKey: "required", userVerification: "required" },
    supportedAlgorithmIDs: ALGORITHMS,
  });
  return { json };
}

async function register(attempt: Attempt) {
  const { cluster, from } = attempt;
  const { login } = invited(attempt);
  const response = attempt.body.Response as RegistrationResponseJSON;
  const { credential } = await verified(async () => {
    if (hasCertificates(response)) return undefined;
    const options = { ...expectations(attempt, login), response, supportedAlgorithmIDs: ALGORITHMS };
    return (await verifyRegistrationResponse(options)).registrationInfo;
  });
  const { id: credentialId, publicKey, counter } = credential;
  const passkey = { credentialId, publicKey: Buffer.from(publicKey), counter };
  const registered = { ...login, link: undefined, passkey };
  const cookie = await startSession(cluster, registered, from).catch(lostRace(INVALID_LINK));
  cluster.audit("register", login, from);
  return { cookie };
}

async function loginOptions(attempt: Attempt) {
  return {
    json: await generateAuthenticationOptions({ ...challengeFor(attempt), userVerification: "required" }),
  };
}

async function logIn(attempt: Attempt) {
  const { cluster, view, from } = attempt;
  const response: AuthenticationResponseJSON = Object(attempt.body.Response);
  const login = claimedLogin({ ...attempt, body: { Response: response } });
  if (!login?.passkey || !userOfLogin(view, login, cluster.clock.now()))
    throw new HttpError(403, UNKNOWN_PASSKEY);
  const { passkey } = login;
  const credential = {
    id: response.id,
    publicKey: new Uint8Array(passkey.publicKey),
    counter: passkey.counter,
  };
  const { newCounter: counter } = await verified(async () => {
    const result = await verifyAuthenticationResponse({
      ...expectations(attempt, login),
      response,
      credential,
    });
    return result.verified ? result.authenticationInfo : undefined;
  });
  const used = { ...login, passkey: { ...passkey, counter } };
  const cookie = await startSession(cluster, used, from).catch(lostRace(NOT_VERIFIED));
  cluster.audit("login", login, from);
  return { cookie };
}

function invited({ cluster, view, body: { Link } }: Attempt): Principal {
  const principal = typeof Link === "string" && authenticate(view, "link", Link, cluster.clock.now());
  if (!principal) throw new HttpError(403, INVALID_LINK);
  return principal;
}

function challengeFor({ cluster, view, dashboard }: Attempt) {
  const challenge = newChallenge(dashboard.challengeKey, view.index, cluster.clock.now());
  return { challenge, rpID: dashboard.host, timeout: CHALLENGE_MS };
}

function expectations({ cluster, dashboard }: Attempt, { meta }: Principal["login"]) {
  return {
    expectedChallenge: (challenge: string) =>
      isFreshChallenge(dashboard.challengeKey, challenge, meta.version, cluster.clock.now()),
    expectedOrigin: `https://${dashboard.host}`,
    expectedRPID: dashboard.host,
    requireUserVerification: true,
  };
}

/** No attestation is requested. To verify one, the library would fetch revocation lists from URLs that the client chooses. */
function hasCertificates({ response }: RegistrationResponseJSON): boolean {
  const attestation = decodeAttestationObject(isoBase64URL.toBuffer(response.attestationObject));
  const format = attestation.get("fmt");
  return format !== "none" && (format !== "packed" || attestation.get("attStmt").get("x5c") !== undefined);
}

/** The library throws for a malformed response, and for most invalid ones. */
async function verified<T>(verify: () => Promise<T | undefined>): Promise<T> {
  const result = await verify().catch((error: Error) => {
    throw new HttpError(403, `${NOT_VERIFIED} (${error.message.slice(0, 100)})`);
  });
  if (!result) throw new HttpError(403, NOT_VERIFIED);
  return result;
}

/** Of concurrent requests with the same link or response, the leader stores only the first. */
function lostRace(message: string): (error: unknown) => never {
  return (error) => {
    throw isOutOfSequence(error) ? new HttpError(403, message) : error;
  };
}
