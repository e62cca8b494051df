import { chmodSync, chownSync, existsSync, mkdirSync, readFileSync, unlinkSync } from "node:fs";
import type { Server } from "node:http";
import type { ServerOptions as TlsOptions } from "node:https";
import { connect } from "node:net";
import { dirname } from "node:path";
import type { Api, Identify } from "@creel/api";
import { CreelError, invalid, type Logger, messageOf } from "@creel/shared";
import { pemOf } from "@creel/shared/text";
import type { DaemonConfig } from "../config/config.ts";
import { listenTcp } from "./listen-tcp.ts";

/** The first file descriptor from systemd (SD_LISTEN_FDS_START). */
const FIRST_FD = 3;
/** Maximum number of connections waiting to be accepted. The kernel limits it to somaxconn. */
const BACKLOG = 4096;

/** An address to listen on. */
type Host =
  | { scheme: "unix"; path: string }
  | { scheme: "tcp"; host: string; port: number; name: string }
  | { scheme: "fd" };

/** Throws for addresses that are invalid or not allowed, and for unreadable certificates. */
export function checkHosts(config: DaemonConfig): void {
  if (parseHosts(config).some((host) => host.scheme === "tcp") && config.tls) readTls(config);
}

/** Parses the configured addresses; throws for those that are invalid or not allowed. */
export function parseHosts(config: DaemonConfig): Host[] {
  return config.hosts.map((host) => {
    const [, scheme, rest = ""] = /^(unix|tcp|fd):\/\/(.*)$/.exec(host) ?? [];
    if (scheme === "unix") return { scheme, path: rest || `${config.execRoot}/creel.sock` };
    if (scheme === "tcp") return parseTcp(rest, config);
    if (scheme === "fd") return { scheme };
    throw invalid(`invalid bind address (${host}): use unix://PATH, tcp://HOST:PORT or fd://`);
  });
}

/** Serves the API at all configured addresses. Resolves with a function that removes the sockets' files. */
export async function listenAll(
  api: Pick<Api, "server">,
  config: DaemonConfig,
  logger: Logger,
  identify?: Identify,
): Promise<() => void> {
  const paths: string[] = [];
  const remove = () => {
    for (const path of paths.splice(0)) unlinkIfExists(path);
  };
  try {
    for (const host of parseHosts(config)) {
      if (host.scheme === "unix") {
        await listenUnix(api.server({ identify }), host.path, config.group);
        paths.push(host.path);
      } else if (host.scheme === "tcp") {
        const server = api.server({
          identify,
          tls: config.tls ? readTls(config) : undefined,
        });
        await listenTcp(server, { host: host.host, port: host.port, backlog: BACKLOG }, host.name, logger);
      } else await listenFds(api, identify);
    }
    return remove;
  } catch (error) {
    remove();
    throw error;
  }
}

async function listenUnix(server: Server, path: string, group: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true });
  if (existsSync(path)) {
    if (await isServed(path)) {
      throw new CreelError("listen_failed", {
        addr: path,
        message: "another process is listening on it already",
      });
    }
    unlinkSync(path);
  }
  // so that nobody else can connect before the mode is set
  const umask = process.umask(0o177);
  const listening = listen(server, { path }, path);
  process.umask(umask);
  await listening;
  const gid = groupId(group);
  if (gid !== undefined) chownSync(path, 0, gid);
  chmodSync(path, 0o660);
}

function isServed(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve(true);
    });
    socket.once("error", () => resolve(false));
  });
}

/** The id of the configured group; by default of `creel` or `docker`, if one of them exists. */
function groupId(wanted: string): number | undefined {
  const groups = new Map<string, number>();
  try {
    for (const line of readFileSync("/etc/group", "utf8").split("\n")) {
      const [name = "", , gid] = line.split(":");
      groups.set(name, Number(gid));
    }
  } catch {
    // a machine without this file has no groups
  }
  if (wanted === "") return groups.get("creel") ?? groups.get("docker");
  if (/^\d+$/.test(wanted)) return Number(wanted);
  const gid = groups.get(wanted);
  if (gid === undefined)
    throw invalid(`group ${wanted} not found: create it, or choose another with --group`);
  return gid;
}

function parseTcp(address: string, config: DaemonConfig): Host {
  if (!config.tlsverify && !config.insecureTcp) {
    throw invalid(
      `tcp://${address} would give root access to everybody who can connect: require client certificates with --tlsverify, or allow it with --insecure-tcp`,
    );
  }
  const [, v6, v4, digits] = /^(?:\[([^\]]+)\]|([^:]*))(?::(\d+))?\/?$/.exec(address) ?? [];
  const port = Number(digits ?? (config.tls ? 2376 : 2375));
  if ((v6 ?? v4) === undefined || port > 65535) {
    throw invalid(`invalid bind address (tcp://${address})`);
  }
  return { scheme: "tcp", host: v6 ?? (v4 || "127.0.0.1"), port, name: `tcp://${address}` };
}

function readTls(config: DaemonConfig): TlsOptions {
  const read = (flag: string, path: string) => {
    try {
      return pemOf(readFileSync(path));
    } catch (error) {
      throw invalid(`cannot read --${flag}: ${messageOf(error)}`, error);
    }
  };
  return {
    cert: read("tlscert", config.tlscert),
    key: read("tlskey", config.tlskey),
    minVersion: "TLSv1.2",
    ...(config.tlsverify
      ? { ca: read("tlscacert", config.tlscacert), requestCert: true, rejectUnauthorized: true }
      : {}),
  };
}

async function listenFds(api: Pick<Api, "server">, identify?: Identify): Promise<void> {
  const count = Number(process.env.LISTEN_PID) === process.pid ? Number(process.env.LISTEN_FDS) : 0;
  if (!(count > 0)) {
    throw new CreelError("listen_failed", {
      addr: "fd://",
      message:
        "systemd has passed no socket (LISTEN_FDS is not set): start creeld with its systemd socket unit",
    });
  }
  for (let fd = FIRST_FD; fd < FIRST_FD + count; fd++)
    await listen(api.server({ identify }), { fd }, `fd://${fd}`);
}

function listen(server: Server, options: { path: string } | { fd: number }, name: string): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) =>
      reject(new CreelError("listen_failed", { addr: name, message: error.message }, { cause: error }));
    server.once("error", fail);
    server.listen({ ...options, backlog: BACKLOG }, () => {
      server.off("error", fail);
      resolve();
    });
  });
}

function unlinkIfExists(path: string): void {
  try {
    unlinkSync(path);
  } catch {
    // the file does not exist any more
  }
}
