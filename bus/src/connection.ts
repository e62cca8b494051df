import { readFileSync } from "node:fs";
import {
  type ConnectionOptions,
  checkServerIdentity,
  getCACertificates,
  type PeerCertificate,
} from "node:tls";
import { messageOf } from "@creel/shared/errors";
import { pemOf, textOf } from "@creel/shared/text";
import {
  type Authenticator,
  connect,
  credsAuthenticator,
  type NatsConnection,
  type NatsError,
  nkeyAuthenticator,
  type TlsOptions,
} from "nats";
import type { BusOptions } from "./options.ts";

const CONNECT_TIMEOUT_MS = 10_000;
const PING_INTERVAL_MS = 20_000;
/** The client's codes when a server stays silent, or closes the connection without a greeting. */
const NO_GREETING = ["TIMEOUT", "CONNECTION_TIMEOUT", "CONNECTION_REFUSED"];

/** Connects to one of the servers. With `reconnect`, a broken connection is replaced, with the same credentials. */
export async function connectBus(
  options: BusOptions,
  name: string,
  reconnect = false,
): Promise<NatsConnection> {
  const { user, password, token, creds, nkey, tlscacert, tlscert, tlskey } = options;
  const authenticator: Authenticator[] = [];
  if (creds !== "") authenticator.push(credsAuthenticator(pemOf(readFileSync(creds))));
  if (nkey !== "")
    authenticator.push(nkeyAuthenticator(Buffer.from(textOf(readFileSync(nkey), nkey).trim())));
  const tls: TlsOptions & ConnectionOptions = {
    // the client does not compare the certificate with the address of a server that has no name
    checkServerIdentity: (_, certificate) => identityError(options.servers, certificate),
    ...(options.tls && {
      ca: tlscacert === "" ? systemAuthorities() : pemOf(readFileSync(tlscacert)).toString(),
    }),
    ...(tlscert !== "" && {
      cert: pemOf(readFileSync(tlscert)).toString(),
      key: pemOf(readFileSync(tlskey)).toString(),
    }),
  };
  const open = (handshakeFirst: boolean): Promise<NatsConnection> =>
    connect({
      servers: options.servers,
      name,
      noEcho: true,
      ignoreClusterUpdates: true,
      reconnect,
      maxReconnectAttempts: -1,
      timeout: CONNECT_TIMEOUT_MS,
      pingInterval: PING_INTERVAL_MS,
      ...(authenticator.length > 0 && { authenticator }),
      ...(user !== "" && { user, pass: password }),
      ...(token !== "" && { token }),
      ...(options.tls && { tls: { ...tls, handshakeFirst } }),
    });
  try {
    return await open(false);
  } catch (error) {
    if (!options.tls || !NO_GREETING.includes((error as { code?: string }).code ?? "")) throw error;
    // a server with `handshake_first`, or a proxy that terminates TLS, waits for the client
    return await open(true);
  }
}

/** Node by itself trusts only those that it was built with. */
function systemAuthorities(): string {
  return [...getCACertificates("default"), ...getCACertificates("system")].join("\n");
}

/** The servers form one NATS cluster, so a certificate may be that of any of them. */
function identityError(servers: string[], certificate: PeerCertificate): Error | undefined {
  const errors = servers.map((server) =>
    checkServerIdentity(server.replace(/:\d+$/, "").replace(/^\[|\]$/g, ""), certificate),
  );
  return errors.includes(undefined) ? undefined : errors[0];
}

const TEXTS: Record<string, string> = {
  503: "JetStream does not answer",
  AUTHORIZATION_VIOLATION: "the server rejects the credentials",
  BAD_CREDS: "the credentials file is damaged",
  AUTHENTICATION_EXPIRED: "the credentials have expired",
  CONNECTION_REFUSED: "connection refused",
  CONNECTION_CLOSED: "the server has closed the connection",
  DISCONNECT: "the server has closed the connection",
  SERVER_OPT_NA: "the server does not offer TLS",
  TIMEOUT: "no answer in time",
  CONNECTION_TIMEOUT: "no answer in time",
};

/** OpenSSL's codes for a certificate from an unknown authority. Node's texts for them advise a flag of its own. */
const UNTRUSTED =
  /^(UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT(_LOCALLY)?)|DEPTH_ZERO_SELF_SIGNED_CERT|SELF_SIGNED_CERT_IN_CHAIN)$/;

/** An error of the NATS client in words. */
export function describeError(error: unknown): string {
  const { code = "", chainedError, api_error: fromJetStream } = error as NatsError;
  if (fromJetStream) return fromJetStream.description;
  const text = TEXTS[code];
  if (text !== undefined) return text;
  if (UNTRUSTED.test((chainedError as NodeJS.ErrnoException | undefined)?.code ?? code))
    return "no trusted authority has signed the server's certificate: name the one that has with --bus-opt tlscacert=FILE";
  return messageOf(chainedError ?? error) || code;
}
