import { type CreelError, invalid } from "@creel/shared";
import { maybe, SchemaViolation, Type } from "@creel/shared/api/schema";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import { isObject } from "@creel/shared/objects";

/** The header with the client's credentials for the image registry. */
export const AUTH_HEADER = "x-registry-auth";
/** The header of `POST /build` with the client's credentials for all registries. */
export const CONFIG_HEADER = "x-registry-config";

const Text = maybe(Type.String());
/** Docker's AuthConfig. */
const AuthSchema = Type.Object({
  username: Text,
  password: Text,
  auth: Text,
  identitytoken: Text,
  registrytoken: Text,
  serveraddress: Text,
});

/**
 * Parses an `X-Registry-Auth` header: JSON in standard or URL-safe base64, with or without padding. Undefined if it has
 * no credentials. Errors never include the header's value.
 */
export function readRegistryAuth(header: string | string[] | undefined): RegistryAuth | undefined {
  return isFiller(String(header ?? "")) ? undefined : toRegistryAuth(readHeader("X-Registry-Auth", header));
}

/**
 * dockerd requires the header for a push, but accepts any value: clients without credentials send `X`, `123`
 * or `{}`.
 */
function isFiller(header: string): boolean {
  return (
    header === "{}" ||
    (!header.startsWith("{") && !/^\s*["[{]/.test(Buffer.from(header, "base64").toString()))
  );
}

/** Parses an `X-Registry-Config` header: credentials by registry. The keys are those of {@link registryKey}. */
export function readRegistryConfig(header: string | string[] | undefined): Map<string, RegistryAuth> {
  const parsed = readHeader("X-Registry-Config", header) ?? {};
  if (typeof parsed !== "object" || Array.isArray(parsed))
    throw invalidAuth("it is not a JSON object", "X-Registry-Config");
  const byRegistry = parsed as Record<string, unknown>;
  // docker-java wraps the object if it does not know the API version
  const entries = Object.entries(isObject(byRegistry.configs) ? byRegistry.configs : byRegistry);
  return new Map(
    entries.flatMap(([registry, config]) => {
      const auth = toRegistryAuth(config, "X-Registry-Config");
      return auth ? [[registryKey(registry), auth] as const] : [];
    }),
  );
}

/**
 * Normalizes a registry to the host under which its credentials are looked up; Docker Hub has several names.
 */
export function registryKey(registry: string): string {
  const host = registry.replace(/^https?:\/\//i, "").replace(/\/.*$/s, "");
  return ["", "index.docker.io", "registry-1.docker.io"].includes(host) ? "docker.io" : host;
}

/** The JSON in a header; undefined if the header is absent. */
function readHeader(name: string, header: string | string[] | undefined): unknown {
  const encoded = Array.isArray(header) ? header.join(",") : (header ?? "");
  if (encoded === "") return undefined;
  if (!/^[\w+/-]*={0,2}$/.test(encoded)) throw invalidAuth("it is not base64", name);
  try {
    return JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(Buffer.from(encoded, "base64")));
  } catch {
    throw invalidAuth("it is not JSON", name);
  }
}

/** Converts Docker's AuthConfig for the engine; undefined if it has no credentials. */
export function toRegistryAuth(config: unknown, header = "X-Registry-Auth"): RegistryAuth | undefined {
  if (config === null) return undefined;
  if (!isObject(config)) throw invalidAuth("it is not a JSON object", header);
  const fields = AuthSchema.read(config);
  if (fields instanceof SchemaViolation) throw invalidAuth(`${fields.place} ${fields.text}`, header);
  const auth: RegistryAuth = {
    username: fields.username ?? "",
    password: fields.password ?? "",
    identityToken: fields.identitytoken ?? "",
    registryToken: fields.registrytoken ?? "",
    serverAddress: fields.serveraddress ?? "",
  };
  if (auth.username === "" && fields.auth) Object.assign(auth, userAndPassword(fields.auth));
  const { username, password, identityToken, registryToken } = auth;
  return [username, password, identityToken, registryToken].some((value) => value !== "") ? auth : undefined;
}

/** Parses `auth` of Docker's configuration file: USER:PASSWORD in base64. */
function userAndPassword(encoded: string): Pick<RegistryAuth, "username" | "password"> {
  const text = Buffer.from(encoded, "base64").toString();
  const colon = text.indexOf(":");
  if (colon < 0) return { username: "", password: "" };
  return { username: text.slice(0, colon), password: text.slice(colon + 1) };
}

function invalidAuth(reason: string, header: string): CreelError {
  const content =
    header === "X-Registry-Config" ? "such an object for each registry" : "username and password";
  return invalid(
    `invalid ${header} header: ${reason}; it must be a JSON object with ${content}, in base64url`,
  );
}
