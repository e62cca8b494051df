import { createHash, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import { isoCBOR } from "@simplewebauthn/server/helpers";

export const HOST = "creel.example";
const USER_PRESENT = 0x01;
const USER_VERIFIED = 0x04;
const HAS_CREDENTIAL = 0x40;

type Cbor = Parameters<typeof isoCBOR.encode>[0];

const sha256 = (data: string | Buffer) => createHash("sha256").update(data).digest();
const base64 = (data: Uint8Array) => Buffer.from(data).toString("base64url");

/** How a response differs from a correct one. */
export interface Flaws {
  origin?: string;
  isUnverified?: boolean;
  attestation?: [format: string, statement: Map<string, Cbor>];
}

/** A software passkey, which can also produce invalid responses. Like a synced passkey, it has no counter. */
export class Authenticator {
  readonly #keys = generateKeyPairSync("ec", { namedCurve: "P-256" });
  id = base64(randomBytes(16));

  create(challenge: string, flaws: Flaws = {}): object {
    const { x = "", y = "" } = this.#keys.publicKey.export({ format: "jwk" });
    const [bytesOfX, bytesOfY, id] = [x, y, this.id].map(
      (text) => new Uint8Array(Buffer.from(text, "base64url")),
    );
    const key = new Map<number, Cbor>().set(1, 2).set(3, -7).set(-1, 1).set(-2, bytesOfX).set(-3, bytesOfY);
    const parts = [authenticatorData(HAS_CREDENTIAL, flaws), Buffer.alloc(16), Buffer.of(0, id!.length), id!];
    const data = new Uint8Array(Buffer.concat([...parts, isoCBOR.encode(key)]));
    const [format, statement] = flaws.attestation ?? ["none", new Map()];
    const attestation = new Map<string, Cbor>()
      .set("fmt", format)
      .set("attStmt", statement)
      .set("authData", data);
    return this.#credential({
      clientDataJSON: base64(clientData("webauthn.create", challenge, flaws)),
      attestationObject: base64(isoCBOR.encode(attestation)),
    });
  }

  get(challenge: string, flaws: Flaws = {}): object {
    const [data, client] = [authenticatorData(0, flaws), clientData("webauthn.get", challenge, flaws)];
    return this.#credential({
      clientDataJSON: base64(client),
      authenticatorData: base64(data),
      signature: base64(sign("sha256", Buffer.concat([data, sha256(client)]), this.#keys.privateKey)),
    });
  }

  #credential(response: object): object {
    return { id: this.id, rawId: this.id, type: "public-key", response };
  }
}

function authenticatorData(flags: number, { isUnverified }: Flaws): Buffer {
  return Buffer.concat([
    sha256(HOST),
    Buffer.of(flags | USER_PRESENT | (isUnverified ? 0 : USER_VERIFIED), 0, 0, 0, 0),
  ]);
}

function clientData(type: string, challenge: string, { origin = `https://${HOST}` }: Flaws): Buffer {
  return Buffer.from(JSON.stringify({ type, challenge, origin }));
}
