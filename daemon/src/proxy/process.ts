import { spawn } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { type Clock, CreelError, elapsed, sleep } from "@creel/shared";
import type { ResponseMetrics, RouteMetrics } from "@creel/shared/api/http-routes";
import type { CanaryCounts, Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { ActivityReport, Demand } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { livePid } from "../host/pidfile.ts";

const START_TIMEOUT_MS = 30_000;
/** A proxy that does not respond within this time is killed. */
const CALL_TIMEOUT_MS = 30_000;

/** Where the proxy and its files are. */
export interface ProxyPaths {
  binary: string;
  /** Precedes the command. */
  launcher: string[];
  /** For control sockets, pidfiles and the key. */
  runDir: string;
  /** The only directory visible to the proxy; contains the access log. */
  rootDir: string;
  /** Receives the proxy's stdout and stderr. */
  logFile: string;
}

/** The ports to listen on; 0: none. */
export type Ports = Record<"http" | "https" | "peers", number>;

/** See `status` in runtime-native/proxy/src/control.rs. */
export interface ProcessStatus {
  retired: boolean;
  hasBalancer: boolean;
  ports: { port: number; error: string }[];
  routes: RouteMetrics[];
  /** This node's tasks, once for each port that has had requests. */
  tasks: ({ id: string } & ResponseMetrics)[];
  /** The ids of the tasks that get no requests, because they fail. */
  ejected: string[];
  /** Tasks and nodes that accept no connections. */
  failures: { id: string; isTask: boolean; addr: string; error: string }[];
  /** Request counts of the tasks of services on probation. */
  visits: ({ id: string } & Visits)[];
  /** Request counts of the services that have a canary. */
  canaries: { id: string; serviceId: string; counts: CanaryCounts }[];
}

/** A handle to one running creel-proxy, connected to its control socket. */
export class ProxyProcess {
  /** Path prefix of the process's `.sock` and `.pid` files. */
  readonly base: string;
  /** From the last status response. */
  ports: ProcessStatus["ports"] = [];
  retired = false;
  /** Whether the process must be replaced, because it received SIGTERM or is from another release. */
  isLeaving = false;
  closed = false;
  /** For each scaled-to-zero service that has received a request, the sleep period in which it arrived. */
  demand: Demand["sleeps"] = {};
  onDemand: () => void = () => {};
  /** Called when the process receives SIGTERM, and when it exits. */
  onChange: () => void = () => {};
  readonly #socket: Socket;
  readonly #clock: Clock;
  readonly #pending = new Map<number, (result: unknown, error?: Error) => void>();
  #sent: Map<string, string> | undefined;
  #nextId = 1;

  private constructor(base: string, socket: Socket, clock: Clock) {
    this.base = base;
    this.#socket = socket;
    this.#clock = clock;
    createInterface({ input: socket })
      .on("line", (line) => this.#receive(line))
      .on("error", () => {});
    socket.on("close", () => {
      this.closed = true;
      for (const settle of this.#pending.values())
        settle(undefined, new CreelError("stopped", { what: "creel-proxy" }));
      this.onChange();
    });
  }

  /** Connects to a running process; rejects if there is none. */
  static async adopt(base: string, clock: Clock): Promise<ProxyProcess> {
    const socket = connect(`${base}.sock`);
    await once(socket, "connect");
    const adopted = new ProxyProcess(base, socket, clock);
    await adopted.status();
    return adopted;
  }

  /** Starts a process, which takes over the sockets of `predecessor`. It accepts connections once it has got entries. */
  static async start(
    paths: ProxyPaths,
    base: string,
    ports: Ports,
    predecessor: ProxyProcess | undefined,
    clock: Clock,
  ): Promise<ProxyProcess> {
    const { binary, launcher, rootDir, logFile } = paths;
    const fail = (why: string) =>
      new CreelError("internal", { message: `creel-proxy did not start: ${why}` });
    if (!existsSync(binary)) throw fail(`${binary} is missing: install Creel again`);
    mkdirSync(rootDir, { recursive: true, mode: 0o700 });
    const [program, ...prefix] = [...launcher, binary];
    const args = [
      ...prefix,
      ...["--root", rootDir, "--control", `${base}.sock`],
      ...(predecessor ? ["--succeed", `${predecessor.base}.sock`] : []),
      ...Object.entries(ports).flatMap(([role, port]) => (port === 0 ? [] : [`--${role}`, String(port)])),
    ];
    const log = openSync(logFile, "a", 0o640);
    const child = spawn(program, args, { detached: true, stdio: ["ignore", log, log], cwd: "/", env: {} });
    closeSync(log);
    child.unref();
    let exitStatus = "";
    child.once("error", (error) => (exitStatus = error.message));
    child.once(
      "exit",
      (code, signal) => (exitStatus ||= `${signal ?? `exit status ${code}`}; see ${logFile}`),
    );
    try {
      writeFileSync(`${base}.pid`, `${child.pid}\n`);
      for (
        const end = elapsed(clock) + START_TIMEOUT_MS;
        exitStatus === "" && elapsed(clock) < end;
        await sleep(clock, 5)
      ) {
        // its socket may not be there yet
        const started = await ProxyProcess.adopt(base, clock).catch(() => undefined);
        if (started) return started;
      }
      throw fail(exitStatus || "it is not responding");
    } catch (error) {
      child.kill("SIGKILL");
      removeFiles(base);
      throw error;
    }
  }

  /** Whether the process runs a different binary than the installed one. */
  isOutdated(binary: string): boolean {
    try {
      // The link of a file that was replaced ends with " (deleted)".
      return readlinkSync(`/proc/${pidOf(this.base)}/exe`) !== realpathSync(binary);
    } catch {
      // the process has exited, or the new file is not in place yet
      return false;
    }
  }

  /** Syncs the routing entries, sending only changes. Resolves with the errors for entries that the proxy cannot parse. */
  async send(entries: ReadonlyMap<string, string>): Promise<string[]> {
    const sent = this.#sent;
    const set = [...entries].filter(([key, json]) => sent?.get(key) !== json);
    const remove = [...(sent?.keys() ?? [])].filter((key) => !entries.has(key));
    if (sent && set.length + remove.length === 0) return [];
    this.#sent = new Map(entries);
    return await this.#call({ apply: { full: !sent, set: Object.fromEntries(set), remove } });
  }

  dump(): Promise<Record<string, string>> {
    return this.#call({ dump: {} });
  }

  async status(): Promise<ProcessStatus> {
    const status = await this.#call<ProcessStatus>({ status: {} });
    this.ports = status.ports;
    this.retired ||= status.retired;
    return status;
  }

  activity(services: string[]): Promise<ActivityReport["services"]> {
    return this.#call({ activity: { services } });
  }

  /** Resolves when a task that was removed from the entries has no requests in flight, or after `ms`. */
  drain(task: string, ms: number): Promise<void> {
    return this.#call({ drain: { task, ms } }, ms);
  }

  /** Makes the process stop accepting connections, and exit when the last one closes. */
  retire(): Promise<void> {
    this.retired = true;
    return this.#call({ retire: {} });
  }

  kill(): void {
    killProxy(this.base);
    this.#socket.destroy();
  }

  /** Closes the control connection; the process keeps running. */
  detach(): void {
    this.onChange = () => {};
    this.#socket.destroy();
  }

  #call<T>(call: object, takesMs = 0): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.closed) return reject(new CreelError("stopped", { what: "creel-proxy" }));
      const id = this.#nextId++;
      // Two half timeouts, so that a stall of creeld itself does not get the proxy killed.
      let timer = this.#clock.after(takesMs + CALL_TIMEOUT_MS / 2, () => {
        timer = this.#clock.after(CALL_TIMEOUT_MS / 2, () => this.kill());
      });
      this.#pending.set(id, (result, error) => {
        timer.cancel();
        this.#pending.delete(id);
        if (error) reject(error);
        else resolve(result as T);
      });
      this.#socket.write(`${JSON.stringify({ id, call })}\n`);
    });
  }

  #receive(line: string): void {
    try {
      const { id, result, terminated, demand } = JSON.parse(line);
      this.#pending.get(id)?.(result);
      this.isLeaving ||= terminated === true;
      if (terminated) this.onChange();
      if (!demand) return;
      this.demand = demand;
      this.onDemand();
    } catch {
      // a proxy that sends malformed output is not trusted
      this.kill();
    }
  }
}

function pidOf(base: string): number | undefined {
  return livePid(`${base}.pid`, /creel-proxy/);
}

export function killProxy(base: string): void {
  const pid = pidOf(base);
  try {
    if (pid !== undefined) process.kill(pid, "SIGKILL");
  } catch {
    // it has just exited
  }
}

export function removeFiles(base: string): void {
  for (const ending of [".sock", ".pid"]) rmSync(base + ending, { force: true });
}

/** The {@link ProxyProcess.base} of the processes that may be running, the oldest first. */
export function processBasePaths(runDir: string): string[] {
  const names = existsSync(runDir) ? readdirSync(runDir).filter((name) => name.endsWith(".pid")) : [];
  return names
    .map((name) => Number.parseInt(name, 10))
    .sort((a, b) => a - b)
    .map((number) => join(runDir, String(number)));
}
