import { invalid } from "@creel/shared/errors";
import type { Certificates } from "../config/contexts.ts";
import { DaemonError } from "../error.ts";
import { parseTarget, type SshTarget, targetUrl } from "../ssh/target.ts";

/** The daemon's address. The first three fields are options of `node:http`. */
export interface Host {
  socketPath?: string;
  host?: string;
  port?: number;
  tls?: Certificates & { rejectUnauthorized: boolean };
  ssh?: SshTarget;
  /** Fallback managers, and the context that lists them. */
  others?: Host[];
  context?: { name: string; dir: string; addresses: Map<Host, string> };
  /** Explains how to connect to a cluster. Set if this address is only the default, and the machine is not a node. */
  advice?: () => string;
}

const PORT = 2375;
const TLS_PORT = 2376;

/** Parses `unix://PATH`, `ssh://USER@HOST`, `tcp://HOST:PORT`, `HOST:PORT` or `https://HOST:PORT`. */
export function parseAddress(text: string, tls?: Host["tls"]): Host {
  const [scheme, rest = ""] = text.includes("://") ? text.split(/:\/\/(.*)/s) : ["tcp", text];
  if (scheme === "unix") return { socketPath: rest };
  if (scheme === "npipe") return { socketPath: rest.replaceAll("/", "\\") };
  if (scheme === "ssh") return { ssh: parseTarget(text) };
  const url = ["tcp", "http", "https"].includes(scheme!) ? URL.parse(`http://${rest}`) : null;
  if (url === null || url.hostname === "")
    throw invalid(
      `unable to parse docker host \`${text}\`: use ssh://USER@HOST, unix://PATH or tcp://HOST:PORT`,
    );
  const secure = tls ?? (scheme === "https" ? { rejectUnauthorized: true } : undefined);
  const port = Number(/:(\d+)(?:\/|$)/.exec(rest)?.[1] ?? 0);
  return {
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: port || (secure ? TLS_PORT : PORT),
    ...(secure && { tls: secure }),
  };
}

/** Formats a host as a URL. */
export function addressOf({ socketPath, ssh, host, port }: Host): string {
  if (ssh) return targetUrl(ssh);
  return socketPath ? `unix://${socketPath}` : `tcp://${host}:${port}`;
}

/** Converts a connection error to a user-facing error. */
export function unreachable(host: Host, error: Error): Error {
  const code = (error as NodeJS.ErrnoException).code;
  if (code === undefined || error instanceof DaemonError) return error;
  if (host.advice) return Object.assign(new DaemonError(0, host.advice()), { cause: error });
  const message = `cannot connect to the daemon at ${addressOf(host)}: ${reasonOf(host, code, error)}`;
  return Object.assign(new DaemonError(0, message), { cause: error });
}

/** As {@link unreachable}, but a write whose connection broke may have reached the daemon. */
export function requestFailure(host: Host, method: string, error: NodeJS.ErrnoException): Error {
  const isBroken = error.code === "ECONNRESET" || error.code === "EPIPE";
  if (!isBroken || method === "GET" || method === "HEAD") return unreachable(host, error);
  const message = `the outcome is unknown: the connection to the daemon at ${addressOf(host)} was lost before it replied (check whether the change was applied; if not, try again)`;
  return Object.assign(new DaemonError(0, message), { cause: error });
}

function reasonOf(host: Host, code: string, error: Error): string {
  if (code === "EACCES") return "permission denied: are you root, or in the socket's group?";
  if (host.socketPath && process.platform !== "linux")
    return "creeld runs on Linux: connect to a node with -H ssh://USER@HOST, or see creel cluster create";
  return host.tls && code !== "ECONNREFUSED" ? error.message : "is creeld running?";
}
