// Connections to hosts that `node:http` cannot reach by itself: through SSH, or to one of several managers.
import type { Socket } from "node:net";
import { ContextStore } from "../config/contexts.ts";
import { DaemonError } from "../error.ts";
import { addressOf, type Host, unreachable } from "./address.ts";

/** The timeout for each manager of a context with several. */
const RESPONSE_TIMEOUT_MS = 10_000;
const builtin = process.getBuiltinModule;

/** Opens connections to one daemon. */
interface Dialer {
  host: Host;
  connect(): Promise<Socket>;
  close?(): void;
}

/** All clients of a host share a dialer, so that a command uses one SSH connection and one manager. */
const dialers = new WeakMap<Host, Promise<Dialer>>();

/**
 * Connects to a host's daemon or, if it lists several, to the first responding manager. If a cached dialer fails, a new one is
 * opened, so that long-running commands survive the loss of an SSH connection or a manager.
 */
export async function dial(host: Host): Promise<Socket> {
  const cached = dialers.get(host);
  const dialer = cached ?? (host.others ? chooseManager(host) : open(host));
  dialers.set(host, dialer);
  let opened = false;
  try {
    const { connect } = await dialer;
    opened = true;
    return await connect();
  } catch (error) {
    if (dialers.get(host) === dialer) dialers.delete(host);
    if (cached && opened) return await dial(host);
    throw error;
  }
}

/** Discards the selected manager, so that the next connection selects one again. */
export async function resetManagerChoice(host: Host): Promise<void> {
  const dialer = host.others && dialers.get(host);
  if (!dialer) return;
  dialers.delete(host);
  // A failed dialer's error has already reached its caller.
  (await dialer.catch(() => undefined))?.close?.();
}

async function open(host: Host): Promise<Dialer> {
  if (host.ssh) return { host, ...(await (await import("../ssh/tunnel.ts")).openTunnel(host.ssh)) };
  return { host, connect: () => connectDirectly(host) };
}

function connectDirectly(host: Host): Promise<Socket> {
  const { socketPath, tls } = host;
  const address = socketPath ? { path: socketPath } : { host: host.host!, port: host.port! };
  const options = { ...address, allowHalfOpen: true };
  return new Promise((resolve, reject) => {
    const socket = tls
      ? builtin("node:tls").connect({ ...options, ...tls })
      : builtin("node:net").connect(options);
    const timeoutError = Object.assign(new Error("timed out"), { code: "ETIMEDOUT" });
    const timer = setTimeout(() => socket.destroy(timeoutError), RESPONSE_TIMEOUT_MS);
    socket.on("close", () => clearTimeout(timer));
    socket.on("error", (error) => reject(unreachable(host, error)));
    socket.once(tls ? "secureConnect" : "connect", () => {
      clearTimeout(timer);
      resolve(socket.setNoDelay());
    });
  });
}

/**
 * Whether the daemon is an active manager. A response without the Swarm header, such as a rejection, counts too, so that the
 * command shows its error.
 */
async function isManager({ host, connect }: Dialer): Promise<boolean> {
  const socket = await connect();
  return await new Promise<boolean>((resolve, reject) => {
    const signal = AbortSignal.timeout(RESPONSE_TIMEOUT_MS);
    const timeoutError = new DaemonError(0, `the daemon at ${addressOf(host)} is not responding`);
    builtin("node:http")
      .request({ path: "/_ping", headers: { host: "docker" }, createConnection: () => socket, signal })
      .on("response", ({ headers: { swarm } }) => resolve(swarm === undefined || swarm === "active/manager"))
      .on("error", (error) => reject(signal.aborted ? timeoutError : unreachable(host, error)))
      .end();
  }).finally(() => socket.destroy());
}

async function chooseManager({ others = [], context, ...first }: Host): Promise<Dialer> {
  const problems: string[] = [];
  let fallback: Dialer | undefined;
  for (const host of [first, ...others]) {
    try {
      const dialer = await open(host);
      if (await isManager(dialer)) {
        if (host !== first) switchTo(host, context, problems[0]!);
        fallback?.close?.();
        return dialer;
      }
      if (fallback) dialer.close?.();
      fallback ??= dialer;
      problems.push(`${addressOf(host)} is not an active manager`);
    } catch (error) {
      problems.push((error as Error).message);
    }
  }
  // The command may be meant to unlock this locked manager.
  if (fallback) return fallback;
  throw new DaemonError(
    0,
    `no manager of the context "${context?.name}" is responding:\n  ${problems.join("\n  ")}`,
  );
}

/** Moves the responding manager to the front of the context, for later commands and for docker, which uses only one address. */
function switchTo(host: Host, context: Host["context"], problem: string): void {
  process.stderr.write(`Using ${addressOf(host)}, because ${problem}\n`);
  const address = context?.addresses.get(host);
  try {
    if (context && address)
      new ContextStore(context.dir).changeHosts(context.name, (all) => [address, ...all]);
  } catch {
    // the configuration may be read-only
  }
}
