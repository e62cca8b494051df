import { existsSync, readdirSync, readFileSync } from "node:fs";
import { invalid } from "@creel/shared/errors";
import { pemOf } from "@creel/shared/text";
import { type Certificates, ContextStore, DEFAULT, hostsOf, readCertificates } from "../config/contexts.ts";
import { configDir } from "../config/files.ts";
import type { GlobalOptions } from "../global-options.ts";
import { type Host, parseAddress } from "./address.ts";

const DEFAULT_SOCKETS = ["/run/creel/creel.sock", "/var/run/docker.sock"] as const;
/** These paths identify a node even if creeld is stopped. The binary does not, since a laptop may have it installed too. */
const NODE_FILES = [
  DEFAULT_SOCKETS[0],
  "/var/lib/creel",
  ...["/etc", "/usr/lib", "/lib"].map((top) => `${top}/systemd/system/creeld.service`),
];

/**
 * The name of the context in use: `--context`, else DOCKER_CONTEXT, else the current one. An explicit host stands for
 * the default context.
 */
export function contextName(global: GlobalOptions, env: NodeJS.ProcessEnv = process.env): string {
  if (global.context !== undefined) {
    if (global.host !== undefined) throw invalid("conflicting options: either --host or --context, not both");
    return global.context;
  }
  if (global.host !== undefined || env.CREEL_HOST || env.DOCKER_HOST) return DEFAULT;
  return env.DOCKER_CONTEXT || new ContextStore(configDir(env)).current();
}

/** The address from `-H`, CREEL_HOST or DOCKER_HOST, or else this machine's socket. */
export function defaultAddress(global: GlobalOptions, env: NodeJS.ProcessEnv = process.env): string {
  return (
    global.host ||
    env.CREEL_HOST ||
    env.DOCKER_HOST ||
    `unix://${DEFAULT_SOCKETS.find((path) => existsSync(path)) ?? DEFAULT_SOCKETS[0]}`
  );
}

/** The address of the daemon that the options, the environment or a context select. */
export function resolveHost(
  global: GlobalOptions = {},
  env: NodeJS.ProcessEnv = process.env,
  nodeFiles: readonly string[] = NODE_FILES,
): Host {
  const name = contextName(global, env);
  const dir = configDir(env);
  const store = new ContextStore(dir);
  if (name === DEFAULT) {
    const host = parseAddress(defaultAddress(global, env), tlsOf(global, env));
    const isChosen = global.host || env.CREEL_HOST || env.DOCKER_HOST;
    if (isChosen || nodeFiles.some(isInUse)) return host;
    return { ...host, advice: () => howToGetContext(store) };
  }
  const context = store.get(name);
  const stored = store.certificates(name);
  const tls = stored && { ...stored, rejectUnauthorized: !context.Endpoints.docker?.SkipTLSVerify };
  const addresses = new Map(hostsOf(context).map((address) => [parseAddress(address, tls), address]));
  const [first, ...others] = addresses.keys();
  if (!first) throw invalid(`context "${name}" has no host: create it again with --docker host=ADDRESS`);
  return others.length === 0 ? first : { ...first, others, context: { name, dir, addresses } };
}

/** Whether the path exists, and is not an empty folder. */
function isInUse(path: string): boolean {
  try {
    return readdirSync(path).length > 0;
  } catch {
    // a file, or a folder that only root may read
    return existsSync(path);
  }
}

function howToGetContext(store: ContextStore): string {
  const names = store.list().map(({ Name }) => Name);
  return [
    "no cluster is selected, and this machine is not a cluster node. To connect to a cluster:",
    ...(names.length > 0
      ? [`  creel context use NAME                    select an existing context: ${names.join(", ")}`]
      : []),
    "  creel cluster create NAME root@HOST...    create a cluster on your machines over SSH",
    "  creel context import NAME FILE            import a file that an admin created with creel user add",
    "To reach a node without a context, use creel -H ssh://USER@HOST.",
  ].join("\n");
}

function tlsOf(global: GlobalOptions, env: NodeJS.ProcessEnv): Host["tls"] {
  const verify = global.tlsverify ?? Boolean(env.DOCKER_TLS_VERIFY);
  if (!verify && !global.tls && !env.DOCKER_TLS) return undefined;
  const found = readCertificates(env.DOCKER_CERT_PATH || configDir(env)) ?? {};
  const named = (path: string | undefined, kind: keyof Certificates) => {
    if (path !== undefined) found[kind] = pemOf(readFileSync(path));
  };
  named(global.tlscacert, "ca");
  named(global.tlscert, "cert");
  named(global.tlskey, "key");
  return { ...found, rejectUnauthorized: verify };
}
