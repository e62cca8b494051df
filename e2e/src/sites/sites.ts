import assert from "node:assert/strict";
import { once } from "node:events";
import {
  type Agent,
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
} from "node:http";
import { request as httpsRequest } from "node:https";
import { resolve } from "node:path";
import { text } from "node:stream/consumers";
import type { PeerCertificate, TLSSocket } from "node:tls";
import { WebSocket } from "ws";
import { buildImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../clients/cli.ts";
import { loadEverywhere, withLibraries } from "../images/images.ts";
import { type HostProcess, hostProcesses } from "../inspect/processes.ts";
import { setResolvConf, startDnsServer } from "../lab/dns.ts";
import { takeOffline } from "../lab/offline.ts";
import { eventually, requireStatus, until } from "../wait.ts";

/** Sorted as `docker service update` sorts mounts; any other order would make it replace the tasks. */
export const MOUNTS = [
  [resolve(root), "/creel"],
  [process.execPath, "/node"],
].sort(([a], [b]) => (a! < b! ? -1 : 1));

/** Loads the image `site`, and resolves all subdomains of example.org to the last node. No DNS query leaves the lab. */
export async function prepareSites(lab: Lab): Promise<void> {
  takeOffline(lab);
  const { name, address } = lab.nodes.at(-1)!;
  startDnsServer(lab, name, address, address);
  for (const node of lab.nodes) setResolvConf(lab, node.name, `nameserver ${address}\n`);
  // Node and the program are mounted, which is faster than loading them.
  const files = withLibraries(process.execPath).filter(({ path }) => `/${path}` !== process.execPath);
  const entrypoint = ["/node", "/creel/e2e/src/sites/app.ts"];
  await loadEverywhere(lab, [
    await buildImage({ tag: "site:latest", files, entrypoint, exposedPorts: ["8000/tcp"] }),
  ]);
}

/** The arguments of `docker service create` for a site that runs app.ts. `labels` are those of its routes, without their prefix. */
export function siteArguments(name: string, labels: Record<string, string>, ...options: string[]): string[] {
  return [
    ...[
      "service",
      "create",
      "--name",
      name,
      "--env",
      `SITE=${name}`,
      "--no-resolve-image",
      "--update-monitor",
      "1ms",
    ],
    ...MOUNTS.flatMap(([from, to]) => ["--mount", `type=bind,src=${from},dst=${to},ro`]),
    ...Object.entries(labels).flatMap(([key, value]) => ["--label", `creel.http.${key}=${value}`]),
    ...options,
    "site",
  ];
}

/** Creates a site, and waits for its tasks. */
export async function createSite(
  lab: Lab,
  name: string,
  labels: Record<string, string>,
  ...options: string[]
): Promise<void> {
  await docker(lab).ok(...siteArguments(name, labels, "--detach", ...options));
  await settled(lab, name);
}

/** Resolves when the service runs exactly its desired number of tasks, all with the current spec. */
export async function settled(lab: Lab, name: string, via = "node1"): Promise<void> {
  type Task = { DesiredState: string; Status: { State: string }; Spec: { ForceUpdate: number } };
  const rest = lab.rest(via);
  const check = async () => {
    type Service = { Spec: { Mode: { Replicated: { Replicas: number } }; TaskTemplate: Task["Spec"] } };
    const { Spec } = await rest.get<Service>(`/services/${name}`);
    const tasks = await rest.get<Task[]>(
      `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [name] }))}`,
    );
    const running = tasks.filter(({ Status }) => Status.State === "running");
    const isCurrent = (task: Task) =>
      task.DesiredState === "running" && task.Spec.ForceUpdate === Spec.TaskTemplate.ForceUpdate;
    return running.length === Spec.Mode.Replicated.Replicas && running.every(isCurrent);
  };
  await until(`${name} has its tasks`, check, 150_000, 200);
}

/** The root certificate of the cluster's CA for sites. */
export function siteAuthority(lab: Lab): Promise<string> {
  return until("the cluster has a CA for sites", () => creel(lab).ok("route", "ca"));
}

export function proxiesOf(lab: Lab, node: string): HostProcess[] {
  return hostProcesses(lab, node).filter(({ command }) => /^\S+\/creel-proxy /.test(command));
}

/** The request as app.ts received it. */
export interface Seen {
  site: string;
  task: string;
  method: string;
  url: string;
  /** Each as `name: value`. */
  fields: string[];
  bytes: number;
}

export interface Answer {
  status: number;
  headers: IncomingHttpHeaders;
  body: string;
  certificate?: PeerCertificate | undefined;
}

export interface Question {
  /** The roots to trust. */
  ca?: string;
  port?: number | undefined;
  method?: string;
  headers?: Record<string, string>;
  /** An iterable is streamed. */
  body?: string | AsyncIterable<string>;
  agent?: Agent;
}

/** Requests a URL from the node at `address`. */
export async function ask(
  address: string,
  url: string,
  { body = "", headers, ...options }: Question = {},
): Promise<Answer> {
  const { protocol, host, pathname, search } = new URL(url);
  const request = (protocol === "https:" ? httpsRequest : httpRequest)({
    agent: false,
    ...options,
    host: address,
    servername: host,
    path: pathname + search,
    headers: { host, ...headers },
    signal: AbortSignal.timeout(100_000),
  });
  const answered = once(request, "response") as Promise<[IncomingMessage]>;
  answered.catch(() => {});
  request.on("error", () => {});
  if (typeof body !== "string") for await (const part of body) request.write(part);
  request.end(typeof body === "string" ? body : "");
  const [response] = await answered;
  const certificate = options.agent ? undefined : (response.socket as TLSSocket).getPeerCertificate?.();
  return { status: response.statusCode!, headers: response.headers, certificate, body: await text(response) };
}

/** Like {@link ask}, for a request that must reach a task. */
export async function seen(address: string, url: string, question?: Question): Promise<Seen> {
  const { status, body } = await ask(address, url, question);
  requireStatus(status, 200, `${url} through ${address}: ${body}`);
  return JSON.parse(body);
}

/** Resolves when all nodes answer a URL with this status. */
export async function everywhere(lab: Lab, url: string, status: number, question?: Question): Promise<void> {
  for (const { name, address } of lab.nodes) {
    await eventually(`${name} answers ${url} with ${status}`, async () => {
      const answer = await ask(address, url, question);
      assert.equal(answer.status, status, answer.body);
    });
  }
}

/** An open WebSocket to a site; `echo` rejects unless it still works. */
export async function openWebSocket(
  address: string,
  host: string,
  ca: string,
): Promise<{ echo(): Promise<void>; close(): void }> {
  const socket = new WebSocket(`wss://${address}/`, { ca, headers: { host }, servername: host } as object);
  await once(socket, "open");
  const closed = once(socket, "close").then(() =>
    assert.fail(`a WebSocket of ${host} through ${address} was closed`),
  );
  closed.catch(() => {});
  return {
    async echo() {
      socket.send("hello");
      const [data] = await Promise.race([once(socket, "message"), closed]);
      assert.equal(String(data), "hello");
    },
    close: () => socket.terminate(),
  };
}
