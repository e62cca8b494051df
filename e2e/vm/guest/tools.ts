import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";

/** The exit code and output of a command. */
export interface Result {
  code: number;
  stdout: string;
  stderr: string;
}

/** The packages, images and programs that the host provides. */
export const FILES = "/opt/creel/guest";
/** The configuration file of creeld. */
export const CONFIG = "/etc/creel/daemon.json";
const SOCKET = "/run/creel/creel.sock";
/** On a busy host, installing the package takes more than five minutes. */
const TIMEOUT_MS = 1_200_000;
const env = {
  ...process.env,
  DOCKER_HOST: `unix://${SOCKET}`,
  DOCKER_CLI_HINTS: "false",
  HOME: "/root",
};

/** Runs a program and waits for it to exit. */
export function run(program: string, ...args: string[]): Promise<Result> {
  return new Promise((resolve) => {
    execFile(program, args, { env, timeout: TIMEOUT_MS, killSignal: "SIGKILL" }, (error, stdout, stderr) => {
      const code = error ? (typeof error.code === "number" ? error.code : 128) : 0;
      resolve({
        code,
        stdout: stdout.trimEnd(),
        stderr: error?.killed ? `${stderr}: timed out after ${TIMEOUT_MS} ms` : stderr,
      });
    });
  });
}

/** Runs a program, asserts that it succeeds, and returns its output. */
export async function ok(program: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await run(program, ...args);
  assert.equal(code, 0, `${program} ${args.join(" ")}: exit ${code}: ${stdout}${stderr}`);
  return stdout;
}

/** The docker client, against this machine's creeld. */
export const docker = (...args: string[]): Promise<string> => ok("docker", ...args);

/** A property of creeld.service. */
export const property = (name: string): Promise<string> =>
  ok("systemctl", "show", "creeld", "--property", name, "--value");

/** Writes a comment to the report. */
export function note(comment: string): void {
  for (const line of comment.split("\n")) console.log(`# ${line}`);
}

/** Asserts that a line of the output matches, and shows that line in the report. */
export function assertLine(output: string, pattern: RegExp): void {
  note(output.split("\n").find((line) => pattern.test(line)) ?? assert.fail(`no ${pattern} in:\n${output}`));
}

/** Calls the API directly, which saves the second that the docker client takes to start. */
export async function api<T>(method: string, path: string): Promise<T> {
  const options = { socketPath: SOCKET, method, path, headers: { connection: "close" } };
  const sent = request({ ...options, signal: AbortSignal.timeout(TIMEOUT_MS) }).end();
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  const body = await text(response);
  assert.ok(response.statusCode! < 300, `${method} ${path}: ${body}`);
  return JSON.parse(body || "null");
}

/** Removes all containers except the tasks of services, and all volumes. */
export async function removeContainers(): Promise<void> {
  type Container = { Id: string; Labels: Record<string, string> | null };
  for (const { Id, Labels } of await api<Container[]>("GET", "/containers/json?all=1"))
    if (!Labels?.["com.docker.swarm.task.id"]) await api("DELETE", `/containers/${Id}?force=1`);
  const { Volumes } = await api<{ Volumes: { Name: string }[] }>("GET", "/volumes");
  for (const { Name } of Volumes) await api("DELETE", `/volumes/${Name}`);
}

/** A field of `docker inspect` for a container, such as ".State.Pid". */
export async function inspect(name: string, field: string): Promise<string> {
  let value = await api("GET", `/containers/${name}/json`);
  for (const key of field.split(".").slice(1)) value = (value as Record<string, unknown>)[key];
  return String(value);
}

/** The body of the response to a GET request. */
export async function get(url: string): Promise<string> {
  const answer = await fetch(url, { signal: AbortSignal.timeout(10_000), headers: { connection: "close" } });
  return answer.text();
}

/** Retries until `attempt` returns something other than undefined or false. */
export async function until<T>(
  what: string,
  attempt: () => Promise<T | undefined | false>,
  seconds = 120,
): Promise<T> {
  const end = Date.now() + seconds * 1000;
  let last = "";
  for (;;) {
    try {
      const result = await attempt();
      if (result !== undefined && result !== false) return result;
    } catch (error) {
      last = `; last: ${(error as Error).message}`;
    }
    assert.ok(Date.now() < end, `${what}: not within ${seconds} s${last}`);
    await delay(300);
  }
}

/** Restarts creeld and creel-engine, so that both read their configuration. */
export async function restartEngine(): Promise<void> {
  const engine = readFileSync("/run/creel/engine.pid", "utf8").trim();
  await ok("systemctl", "stop", "creeld");
  process.kill(Number(engine), "SIGTERM");
  await until("creel-engine exits", async () => !existsSync(`/proc/${engine}`));
  await ok("systemctl", "start", "creeld");
}
