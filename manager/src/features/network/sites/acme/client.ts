// A client for ACME (RFC 8555), including renewal information (RFC 9773).
import { createHash, createHmac, createPrivateKey, createPublicKey, type KeyObject, sign } from "node:crypto";
import type { Clock, Millis } from "@creel/shared";
import { x509 } from "../../../../cluster/ca/signing-keys.ts";
import { retryAfterMs } from "../../../../cluster/outbound.ts";
import { jsonBody, type Web, type WebRequest, type WebResponse } from "../web.ts";

const TIMEOUT_MS = 30_000;
const NONCE_ATTEMPTS = 10;
const MAX_DETAIL = 500;
/** A revocation reason code from RFC 5280. */
const KEY_COMPROMISE = 1;

export interface Problem {
  type?: string;
  detail?: string;
}

/** An error reported by the CA. */
export class AcmeError extends Error {
  /** The problem type without its URN prefix, such as `rateLimited`. */
  readonly type: string;
  /** The HTTP status; 0 if the error belongs to an order or a challenge rather than to the request. */
  readonly status: number;
  /** From Retry-After; 0 if absent. */
  readonly retryAt: Millis;

  constructor(problem: Problem | undefined, status = 0, retryAt = 0) {
    const type = String(problem?.type ?? "")
      .split(":")
      .at(-1)!
      .slice(0, 50);
    const detail = String(problem?.detail ?? `status ${status}`)
      .replace(/\p{C}+/gu, " ")
      .slice(0, MAX_DETAIL);
    super(`the certificate authority responded: ${detail}${type && ` (${type})`}`);
    this.type = type;
    this.status = status;
    this.retryAt = retryAt;
  }
}

interface Directory {
  newNonce: string;
  newAccount: string;
  newOrder: string;
  revokeCert: string;
  renewalInfo?: string;
  meta?: { externalAccountRequired?: boolean };
}

export interface AcmeResponse<T> {
  value: T;
  text: string;
  location: string;
  /** From Retry-After; 0 if absent. */
  retryAt: Millis;
}

/** The key that signs a request. `url` is the account URL; if it is empty, the request embeds the public key instead. */
export interface Signer {
  key: string;
  url: string;
}

export interface AcmeClientOptions {
  web: Web;
  clock: Clock;
  directory: string;
  ca: string;
  signal: AbortSignal;
}

const base64url = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");

/** A JSON Web Signature in flattened form (RFC 7515). */
function jws(header: object, content: object | undefined, signatureOf: (data: Buffer) => Buffer): object {
  const parts = { protected: base64url(header), payload: content ? base64url(content) : "" };
  const signature = signatureOf(Buffer.from(`${parts.protected}.${parts.payload}`));
  return { ...parts, signature: signature.toString("base64url") };
}

/** A client for one CA. Only `badNonce` errors are retried. */
export class AcmeClient {
  readonly #options: AcmeClientOptions;
  #directory: Directory | undefined;
  #nonce: string | undefined;

  constructor(options: AcmeClientOptions) {
    this.#options = options;
  }

  async directory(): Promise<Directory> {
    const { directory: url } = this.#options;
    this.#directory ??= this.#read<Directory>(await this.#send({ url, method: "GET" })).value;
    if (typeof this.#directory.newOrder !== "string") throw new Error(`${url} is not an ACME directory`);
    return this.#directory;
  }

  /** Sends a signed request. Without a payload, this is a POST-as-GET. */
  async post<T>(signer: Signer, url: string, payload?: object): Promise<AcmeResponse<T>> {
    const key = createPrivateKey(signer.key);
    const es256 = (data: Buffer): Buffer => sign("sha256", data, { key, dsaEncoding: "ieee-p1363" });
    for (let attempt = 1; ; attempt++) {
      if (!this.#nonce)
        this.#read(await this.#send({ url: (await this.directory()).newNonce, method: "HEAD" }));
      const identity = signer.url === "" ? { jwk: jwkOf(key) } : { kid: signer.url };
      const body = JSON.stringify(
        jws({ alg: "ES256", nonce: this.#nonce, url, ...identity }, payload, es256),
      );
      this.#nonce = undefined;
      try {
        return this.#read<T>(await this.#send({ url, method: "POST", body }));
      } catch (error) {
        if (!(error instanceof AcmeError && error.type === "badNonce") || attempt === NONCE_ATTEMPTS)
          throw error;
      }
    }
  }

  /**
   * Revokes a certificate for key compromise. The certificate's own key signs the request, so the ordering account is not
   * needed.
   */
  async revoke({ chain, key }: { chain: string; key: string }): Promise<void> {
    const certificate = Buffer.from(x509.PemConverter.decodeFirst(chain)).toString("base64url");
    const { revokeCert } = await this.directory();
    try {
      await this.post({ key, url: "" }, revokeCert, { certificate, reason: KEY_COMPROMISE });
    } catch (error) {
      if (!(error instanceof AcmeError && error.type === "alreadyRevoked")) throw error;
    }
  }

  /** The CA's suggested renewal window; undefined if the CA provides none. */
  async renewalWindow(chain: string): Promise<{ start: Millis; end: Millis; retryAt: Millis } | undefined> {
    const { renewalInfo } = await this.directory();
    if (!renewalInfo) return undefined;
    const url = `${renewalInfo.replace(/\/$/, "")}/${certificateId(chain)}`;
    const response = await this.#send({ url, method: "GET" });
    const { value, retryAt } = this.#read<{ suggestedWindow?: { start: string; end: string } }>(response);
    const start = Date.parse(value.suggestedWindow?.start ?? "");
    const end = Date.parse(value.suggestedWindow?.end ?? "");
    return start < end ? { start, end, retryAt } : undefined;
  }

  async #send(request: Pick<WebRequest, "url" | "method" | "body">): Promise<WebResponse> {
    const { web, ca, signal } = this.#options;
    if (!String(request.url).startsWith("https://"))
      throw new Error("the certificate authority returned a URL that is not HTTPS");
    const headers = {
      "user-agent": "creel",
      ...(request.body && { "content-type": "application/jose+json" }),
    };
    const response = await web.request({ ...request, headers, ca, signal, timeoutMs: TIMEOUT_MS });
    this.#nonce = response.headers["replay-nonce"] ?? this.#nonce;
    return response;
  }

  #read<T>(response: WebResponse): AcmeResponse<T> {
    const { status, headers, body } = response;
    const now = this.#options.clock.now();
    const waitMs = retryAfterMs(headers, now);
    const retryAt = waitMs === undefined ? 0 : now + waitMs;
    const value: object = Object(jsonBody(response));
    if (status >= 300) throw new AcmeError(value, status, retryAt);
    return { value: value as T, text: body, location: headers.location ?? "", retryAt };
  }
}

/** The public JWK, with its members in the order that RFC 7638 requires for thumbprints. */
function jwkOf(key: KeyObject): object {
  const { crv, kty, x, y } = createPublicKey(key).export({ format: "jwk" });
  return { crv, kty, x, y };
}

/** Builds the external account binding, which links an ACME key to the user's account at the CA (RFC 8555, 7.3.4). */
export function accountBinding(id: string, macKey: string, accountKey: string, url: string): object {
  const hs256 = (data: Buffer) =>
    createHmac("sha256", Buffer.from(macKey, "base64url")).update(data).digest();
  return jws({ alg: "HS256", kid: id, url }, jwkOf(createPrivateKey(accountKey)), hs256);
}

/** The response body that nodes serve for an HTTP-01 challenge. */
export function keyAuthorization(token: string, accountKey: string): string {
  const jwk = JSON.stringify(jwkOf(createPrivateKey(accountKey)));
  return `${token}.${createHash("sha256").update(jwk).digest("base64url")}`;
}

/** The RFC 9773 identifier of a chain's leaf certificate. */
export function certificateId(chain: string): string {
  const certificate = new x509.X509Certificate(x509.PemConverter.decodeFirst(chain));
  const issuer = certificate.getExtension(x509.AuthorityKeyIdentifierExtension)?.keyId ?? "";
  // as in DER, where a number whose first bit is set would be negative
  const serial = certificate.serialNumber.replace(/^[89a-f]/i, "00$&");
  return [issuer, serial].map((hex) => Buffer.from(hex, "hex").toString("base64url")).join(".");
}
