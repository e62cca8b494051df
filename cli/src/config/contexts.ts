import { existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { invalid } from "@creel/shared/errors";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { sha256Hex } from "@creel/shared/sha256";
import { pemOf } from "@creel/shared/text";
import { configDir, readConfig, readJson, writeAtomically, writeConfig } from "./files.ts";

/** The name of the context that stands for DOCKER_HOST or this machine's daemon. */
export const DEFAULT = "default";

/** A context in the format of docker's files. */
export interface StoredContext {
  Name: string;
  Metadata: { Description?: string; [key: string]: unknown };
  Endpoints: { docker?: { Host?: string; SkipTLSVerify?: boolean } };
}

export interface Certificates {
  ca?: Buffer;
  cert?: Buffer;
  key?: Buffer;
}
/** The files of a context's certificates. */
export const TLS_FILES = { ca: "ca.pem", cert: "cert.pem", key: "key.pem" } as const;

/** The `Metadata` key that lists a context's managers, comma-separated. Docker preserves it but uses only `Host`. */
const HOSTS = "creel.hosts";

/** The addresses of a context, in the order in which they are tried. */
export function hostsOf({ Metadata, Endpoints }: StoredContext): string[] {
  const first = Endpoints.docker?.Host;
  const listed = Metadata?.[HOSTS];
  const all: string[] = typeof listed === "string" ? listed.split(",") : [];
  // If docker changed `Host` to an unlisted address, the list belongs to another cluster.
  return first ? [...new Set([first, ...(all.includes(first) ? all : [])])] : [];
}

/** A context with these addresses instead of its own. */
export function withHosts(context: StoredContext, addresses: string[]): StoredContext {
  const hosts = [...new Set(addresses)];
  const { [HOSTS]: _, ...metadata } = context.Metadata ?? {};
  return {
    ...context,
    Metadata: hosts.length > 1 ? { ...metadata, [HOSTS]: hosts.join(",") } : metadata,
    Endpoints: {
      ...context.Endpoints,
      docker: { SkipTLSVerify: false, ...context.Endpoints.docker, Host: hosts[0] ?? "" },
    },
  };
}

/** Contexts in docker's configuration folder, so that docker and creel share them. */
export class ContextStore {
  readonly #dir: string;
  constructor(dir = configDir()) {
    this.#dir = dir;
  }

  /** All contexts but the default one, sorted by name. */
  list(): StoredContext[] {
    const meta = join(this.#dir, "contexts/meta");
    if (!existsSync(meta)) return [];
    return readdirSync(meta)
      .flatMap((id) => readJson<StoredContext>(join(meta, id, "meta.json")) ?? [])
      .sort((a, b) => (a.Name < b.Name ? -1 : 1));
  }

  find(name: string): StoredContext | undefined {
    return readJson<StoredContext>(this.metaPath(name));
  }

  get(name: string): StoredContext {
    const found = this.find(name);
    if (found === undefined) throw invalid(`context "${name}" does not exist: see creel context ls`);
    return found;
  }

  save(context: StoredContext, tls: Certificates): void {
    checkName(context.Name);
    writeAtomically(this.metaPath(context.Name), JSON.stringify(context), 0o644);
    for (const [kind, file] of Object.entries(TLS_FILES)) {
      const data = tls[kind as keyof Certificates];
      if (data !== undefined) writeAtomically(join(this.tlsPath(context.Name), "docker", file), data, 0o600);
    }
  }

  /** Changes the addresses of a context. */
  changeHosts(name: string, change: (addresses: string[]) => string[]): void {
    const context = this.get(name);
    this.save(withHosts(context, change(hostsOf(context))), {});
  }

  remove(name: string): void {
    this.get(name);
    if (this.#dockerContext() === name) this.use(DEFAULT);
    removeTreeSync(join(this.#dir, "contexts/meta", sha256Hex(name)));
    removeTreeSync(this.tlsPath(name));
  }

  /** The certificates stored with a context; undefined when it has none. */
  certificates(name: string): Certificates | undefined {
    return readCertificates(join(this.tlsPath(name), "docker"));
  }

  metaPath(name: string): string {
    return join(this.#dir, "contexts/meta", sha256Hex(name), "meta.json");
  }
  tlsPath(name: string): string {
    return join(this.#dir, "contexts/tls", sha256Hex(name));
  }

  /** The current context's name. */
  current(): string {
    const override = readJson<{ name: string; insteadOf: string }>(this.#overridePath);
    const dockerContext = this.#dockerContext();
    return override?.insteadOf === dockerContext && this.find(override.name) ? override.name : dockerContext;
  }

  /**
   * Selects a context for creel only, until the user selects another with either tool. This keeps docker from silently
   * switching from the local daemon to a new cluster.
   */
  useInCreel(name: string): void {
    writeAtomically(this.#overridePath, JSON.stringify({ name, insteadOf: this.#dockerContext() }), 0o644);
  }

  #dockerContext(): string {
    return readConfig(this.#dir).currentContext || DEFAULT;
  }
  get #overridePath(): string {
    return join(this.#dir, "contexts/creel.json");
  }

  use(name: string): void {
    if (name !== DEFAULT) this.get(name);
    rmSync(this.#overridePath, { force: true });
    const { currentContext: _, ...config } = readConfig(this.#dir);
    writeConfig(name === DEFAULT ? config : { ...config, currentContext: name }, this.#dir);
  }
}

/** Reads those of `ca.pem`, `cert.pem` and `key.pem` that exist in a folder. */
export function readCertificates(dir: string): Certificates | undefined {
  const found: Certificates = {};
  for (const [kind, file] of Object.entries(TLS_FILES)) {
    const path = join(dir, file);
    if (existsSync(path)) found[kind as keyof Certificates] = pemOf(readFileSync(path));
  }
  return Object.keys(found).length > 0 ? found : undefined;
}

/** Throws if docker would not accept the name of a context. */
export function checkName(name: string): void {
  if (name === DEFAULT) throw invalid(`"${DEFAULT}" is a reserved context name`);
  if (!/^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$/.test(name))
    throw invalid(
      `context name "${name}" is invalid: use at least two characters: a letter or digit, then letters, digits and _ . + -`,
    );
}
