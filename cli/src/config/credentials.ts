import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { invalid } from "@creel/shared/errors";
import { registryHostOf } from "@creel/shared/image-reference";
import { findProgram } from "@creel/shared/local-files";
import { type ConfigFile, configDir, readConfig, writeConfig } from "./files.ts";

/** The key of Docker Hub's credentials. */
export const HUB = "https://index.docker.io/v1/";
/** The user name by which credential helpers mark an identity token. */
const TOKEN_USER = "<token>";
const HELPER = "docker-credential-";
const SYSTEM_STORES: Partial<Record<NodeJS.Platform, string>> = { darwin: "osxkeychain", win32: "wincred" };

/** Credentials for a registry, as Docker's API expects them. */
export interface AuthConfig {
  username?: string;
  password?: string;
  identitytoken?: string;
  registrytoken?: string;
  serveraddress?: string;
}

/** An entry of `auths` in docker's configuration file; `auth` is base64 of USER:PASSWORD. */
interface StoredAuth {
  auth?: string;
  identitytoken?: string;
  registrytoken?: string;
}

/** The key of the credentials for an image's registry. Names without a registry belong to Docker Hub. */
export function registryOf(image: string): string {
  return serverName(registryHostOf(image) ?? "");
}

/** The key of the credentials for a registry that the user names: HOST[:PORT], or {@link HUB}. */
export function serverName(server: string): string {
  const host = hostOf(server);
  return ["", "docker.io", "index.docker.io", "registry-1.docker.io"].includes(host) ? HUB : host;
}

/** Registry credentials, in docker's configuration file or in the credential helpers that it names. */
export class Credentials {
  readonly #dir: string;
  constructor(dir = configDir()) {
    this.#dir = dir;
  }

  /** The file that stores credentials unencrypted. */
  get file(): string {
    return join(this.#dir, "config.json");
  }

  find(server: string): AuthConfig | undefined {
    const config = readConfig(this.#dir);
    const helper = helperFor(config, server);
    const found = helper ? fromHelper(helper, server) : fromFile(config, server);
    return found && { ...found, serveraddress: server };
  }

  /** The credentials for all registries, by their names. Registries whose credential helper fails are passed to `onError`. */
  all(onError: (error: Error) => void): Record<string, AuthConfig> {
    const config = readConfig(this.#dir);
    const attempt = <T>(work: () => T): T | undefined => {
      try {
        return work();
      } catch (error) {
        onError(error as Error);
        return undefined;
      }
    };
    const helper = helperFor(config, "");
    const listed = helper === "" ? undefined : attempt(() => runHelper(helper, "list", ""));
    const servers = new Set([
      ...Object.keys(authsOf(config)),
      ...Object.keys((config.credHelpers as object | undefined) ?? {}),
      ...Object.keys(JSON.parse(listed || "{}") as object),
    ]);
    const found = [...servers].map((server) => [server, attempt(() => this.find(server))] as const);
    return Object.fromEntries(found.filter((entry): entry is [string, AuthConfig] => entry[1] !== undefined));
  }

  /** Stores credentials. Returns the name of the credential helper that has them, or "" if the file has them. */
  save(server: string, { username = "", password = "", identitytoken }: AuthConfig): string {
    const config = readConfig(this.#dir);
    const helper = helperFor(config, server);
    if (helper) {
      const secret = identitytoken
        ? { Username: TOKEN_USER, Secret: identitytoken }
        : { Username: username, Secret: password };
      runHelper(helper, "store", JSON.stringify({ ServerURL: server, ...secret }));
    }
    const storedPassword = identitytoken ? "" : password;
    const entry = helper
      ? {}
      : {
          auth: Buffer.from(`${username}:${storedPassword}`).toString("base64"),
          ...(identitytoken && { identitytoken }),
        };
    // Once `auths` has an entry, the system's store is used only if the file names it.
    const store = helper && config.credHelpers === undefined && { credsStore: helper };
    writeConfig({ ...config, ...store, auths: { ...authsOf(config), [server]: entry } }, this.#dir);
    return helper;
  }

  /** Removes the credentials for `server`; false if there were none. */
  remove(server: string): boolean {
    const config = readConfig(this.#dir);
    const helper = helperFor(config, server);
    const known = helper !== "" && fromHelper(helper, server) !== undefined;
    if (known) runHelper(helper, "erase", server);
    const auths = authsOf(config);
    const names = storedNames(auths, server);
    if (names.length > 0) {
      const rest = Object.entries(auths).filter(([name]) => !names.includes(name));
      writeConfig({ ...config, auths: Object.fromEntries(rest) }, this.#dir);
    }
    return known || names.length > 0;
  }
}

/** The credential helper for a registry; "" if the file has its credentials. */
function helperFor(config: ConfigFile, server: string): string {
  const ownHelper = (config.credHelpers as Record<string, string> | undefined)?.[server];
  if (ownHelper !== undefined) return ownHelper;
  if (typeof config.credsStore === "string") return config.credsStore;
  // Without any configuration docker uses the helper of the machine's password store, if it is installed.
  if (config.credHelpers !== undefined || Object.keys(authsOf(config)).length > 0) return "";
  const defaultHelper = SYSTEM_STORES[process.platform] ?? (findProgram("pass") ? "pass" : "secretservice");
  return findProgram(HELPER + defaultHelper) ? defaultHelper : "";
}

function fromHelper(helper: string, server: string): AuthConfig | undefined {
  const response = runHelper(helper, "get", server);
  if (response === undefined) return undefined;
  const { Username = "", Secret = "" } = JSON.parse(response) as { Username?: string; Secret?: string };
  return Username === TOKEN_USER ? { identitytoken: Secret } : { username: Username, password: Secret };
}

/** Runs a credential helper; undefined if it has no credentials for this registry. */
function runHelper(
  helper: string,
  action: "get" | "store" | "erase" | "list",
  input: string,
): string | undefined {
  const program = findProgram(HELPER + helper) ?? HELPER + helper;
  const options = { input, encoding: "utf8" } as const;
  // Windows runs batch files, such as gcloud's helper, only through its shell.
  const { status, stdout, stderr, error } = /\.(cmd|bat)$/.test(program)
    ? spawnSync(`"${program}" ${action}`, { ...options, shell: true })
    : spawnSync(program, [action], options);
  if (status === 0) return stdout;
  const output = error?.message ?? (stdout.trim() || stderr.trim());
  if (action === "get" && /credentials not found/i.test(output)) return undefined;
  throw invalid(`the credential helper ${HELPER}${helper} failed: ${output}`);
}

function fromFile(config: ConfigFile, server: string): AuthConfig | undefined {
  const auths = authsOf(config);
  const [name] = storedNames(auths, server);
  if (name === undefined) return undefined;
  const { auth = "", identitytoken, registrytoken } = auths[name]!;
  const [, username = "", password = ""] =
    /^([^:]*):(.*)$/s.exec(Buffer.from(auth, "base64").toString()) ?? [];
  const found = { username, password, identitytoken, registrytoken };
  const given = Object.entries(found).filter(([, value]) => value !== undefined && value !== "");
  return given.length > 0 ? Object.fromEntries(given) : undefined;
}

function authsOf(config: ConfigFile): Record<string, StoredAuth> {
  return (config.auths ?? {}) as Record<string, StoredAuth>;
}

/**
 * The keys under which credentials for `server` are stored, the exact one first. Old versions of docker wrote them with a scheme
 * and a path.
 */
function storedNames(auths: Record<string, StoredAuth>, server: string): string[] {
  const legacy = Object.keys(auths).filter((name) => name !== server && serverName(name) === server);
  return Object.hasOwn(auths, server) ? [server, ...legacy] : legacy;
}

function hostOf(address: string): string {
  return address.replace(/^https?:\/\//i, "").replace(/\/.*$/s, "");
}
