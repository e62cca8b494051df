// The Engine API of a dockerd that runs on this node.
import { readdir, readFile } from "node:fs/promises";
import { type IncomingMessage, request } from "node:http";
import { hostname } from "node:os";
import { text } from "node:stream/consumers";
import { CreelError, messageOf } from "@creel/shared";
import { pathExists } from "@creel/shared/local-files";
import { permanentError, type StepContext } from "../volumes/environment.ts";
import { resolved } from "../volumes/folders.ts";

const TIMEOUT_MS = 60_000;
/** For a container's grace period, and for large images. */
export const LONG_TIMEOUT_MS = 6 * 3_600_000;

/** An entry of `GET /containers/json`. */
export interface ListedContainer {
  Id: string;
  Names: string[];
  State: string;
  Created: number;
  Labels: Record<string, string> | null;
  Ports: { IP?: string; PublicPort?: number; PrivatePort?: number; Type: string }[] | null;
  Mounts: { Type: string; Name?: string; Source: string; Destination: string; RW: boolean }[] | null;
  NetworkSettings: { Networks: Record<string, unknown> | null } | null;
}

/** The response of `GET /containers/ID/json`. */
export interface InspectedContainer extends Pick<ListedContainer, "Mounts"> {
  Id: string;
  Image: string;
  Driver: string;
  GraphDriver?: { Data: { UpperDir?: string } | null };
  State: { Pid: number; Status: string; ExitCode: number; StartedAt: string };
  Config: { Image: string; Env: string[] | null };
  HostConfig: { Tmpfs?: Record<string, string>; RestartPolicy: { Name: string; MaximumRetryCount: number } };
}

/** The response of `GET /info`. */
export interface DockerInfo {
  DockerRootDir: string;
  SecurityOptions: string[] | null;
  Swarm: { NodeID: string; ControlAvailable: boolean };
}

/** Whether a container in this state has processes, or is about to. */
export const isRunning = (state: string): boolean => ["running", "paused", "restarting"].includes(state);

/** Requests name no API version: dockerd 29 refuses the versions of dockerd 20, and the fields used here are in all. */
export class Docker {
  readonly socket: string;
  readonly #signal: AbortSignal;

  private constructor(socket: string, signal: AbortSignal) {
    this.socket = socket;
    this.#signal = signal;
  }

  /** Undefined unless a dockerd runs. */
  static async find({ sockets, signal }: StepContext): Promise<Docker | undefined> {
    if (!sockets || !pathExists(sockets.docker)) return undefined;
    const socket = resolved(sockets.docker);
    // A connection would make systemd start a stopped dockerd, and with it all containers with `restart: always`.
    return socket !== resolved(sockets.own ?? "") && (await isDockerdRunning())
      ? new Docker(socket, signal)
      : undefined;
  }

  async get<T>(path: string): Promise<T> {
    return JSON.parse(await text(await this.open("GET", path)));
  }

  async post(path: string, body?: object, timeoutMs = TIMEOUT_MS): Promise<void> {
    await text(await this.open("POST", path, body, timeoutMs));
  }

  containers(): Promise<ListedContainer[]> {
    return this.get("/containers/json?all=1");
  }

  /** Undefined if the object does not exist. */
  async inspect<T>(path: string): Promise<T | undefined> {
    const response = await this.open("GET", path, undefined, TIMEOUT_MS, 404);
    const body = await text(response);
    return response.statusCode === 404 ? undefined : JSON.parse(body);
  }

  container(id: string): Promise<InspectedContainer | undefined> {
    return this.inspect(`/containers/${id}/json`);
  }

  /** Throws on an error status other than `accepted`. */
  async open(
    method: string,
    path: string,
    body?: object,
    timeoutMs = TIMEOUT_MS,
    accepted = 0,
  ): Promise<IncomingMessage> {
    const signal = AbortSignal.any([this.#signal, AbortSignal.timeout(timeoutMs)]);
    const headers = { "content-type": "application/json" };
    const response = await new Promise<IncomingMessage>((resolve, reject) =>
      request({ socketPath: this.socket, agent: false, method, path, headers, signal }, resolve)
        .on("error", (error) => reject(unreachable(messageOf(error))))
        .end(body && JSON.stringify(body)),
    );
    const status = response.statusCode ?? 0;
    if (status < 400 || status === accepted) return response;
    const detail = (await text(response)).replace(/^\{"message":"(.*)"\}\s*$/s, "$1");
    const message = `Docker on ${hostname()}: ${detail}`;
    throw status >= 500 ? new CreelError("conflict", { message }) : permanentError(message);
  }
}

/** Builds a retryable error. */
export function unreachable(message: string): CreelError {
  return new CreelError("remote_unreachable", { addr: `Docker on ${hostname()}`, message });
}

let lastPid = "";

async function isDockerdRunning(): Promise<boolean> {
  for (const pid of [lastPid, ...(await readdir("/proc"))].filter((name) => /^\d+$/.test(name))) {
    // the process may have exited
    if ((await readFile(`/proc/${pid}/comm`, "utf8").catch(() => "")) !== "dockerd\n") continue;
    lastPid = pid;
    return true;
  }
  return false;
}
