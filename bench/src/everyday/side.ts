import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { Rest } from "../../../tools/src/rest.ts";
import { root } from "../../../tools/src/root.ts";
import { poll, type Task, tasksOf } from "../cluster.ts";
import type { Inputs } from "./inputs.ts";

const LIMIT_MS = 120_000;
/** The script of a container that waits, and stops at once. */
export const IDLE = "trap exit TERM; : > /tmp/ready; sleep 100000 & wait";

/** What calls an operation. dockerd's side of a row with `creel` uses `docker`. */
export type Client = "docker" | "creel" | "REST";

/** The manager that clients use, or the worker. */
export type Place = "local" | "remote";

export interface Timed {
  ms: number;
  output: string;
}

/** A cluster of a manager and a worker, of Creel or of dockerd. */
export class Side {
  readonly inputs: Inputs;
  readonly rest: Rest;
  readonly #isCreel: boolean;
  readonly #sockets: Record<Place, string>;
  readonly #dir: string;
  readonly #prepared = new Map<string, Promise<unknown>>();
  #names = 0;

  constructor(isCreel: boolean, sockets: Record<Place, string>, inputs: Inputs, dir: string) {
    this.inputs = inputs;
    this.rest = new Rest(sockets.local);
    this.#isCreel = isCreel;
    this.#sockets = sockets;
    this.#dir = dir;
  }

  /**
   * Times a script that must succeed. In it, `$cli` is the client, `$in` the folder of the inputs, and `$out` a
   * path for output.
   */
  async sh(script: string, client: Client = "docker", place: Place = "local"): Promise<Timed> {
    const env = {
      PATH: process.env.PATH,
      DOCKER_CONFIG: join(this.#dir, "config"),
      DOCKER_HOST: `unix://${this.#sockets[place]}`,
      cli: client === "creel" && this.#isCreel ? join(root, "bin/creel") : "docker",
      in: this.inputs.dir,
      out: join(this.#dir, "out"),
    };
    const options = { env, cwd: this.#dir, timeout: LIMIT_MS, maxBuffer: 1 << 28 };
    const started = performance.now();
    const running = promisify(execFile)("bash", ["--norc", "-euo", "pipefail", "-c", script], options);
    running.child.stdin?.end();
    const { stdout } = await running;
    return { ms: performance.now() - started, output: stdout };
  }

  /** Times a GET request. */
  async get(path: string): Promise<Timed> {
    const started = performance.now();
    const answer = await this.rest.get(path);
    const ms = performance.now() - started;
    return { ms, output: typeof answer === "string" ? answer : JSON.stringify(answer) };
  }

  /** Checks the output of a script. */
  async prints(script: string, expected: string, place: Place = "local"): Promise<void> {
    assert.equal((await this.sh(script, "docker", place)).output.trim(), expected.trim(), script);
  }

  /** Checks that there is no object at this path. */
  async lacks(path: string): Promise<void> {
    await assert.rejects(this.rest.get(path), { status: 404 }, `${path} still exists`);
  }

  /** A name that no object has had. */
  newName(): string {
    return `new${++this.#names}`;
  }

  /** Prepares something that several samples use, at the first call with this key. */
  once<T>(key: string, prepare: () => Promise<T>): Promise<T> {
    if (!this.#prepared.has(key)) this.#prepared.set(key, prepare());
    return this.#prepared.get(key) as Promise<T>;
  }

  /** The id of the image `base`, which both nodes have. For a name, dockerd would query a registry for each task. */
  image(): Promise<string> {
    return this.once("base", async () => {
      for (const socket of Object.values(this.#sockets))
        await new Rest(socket).post("/images/load", await this.inputs.read("base.tar"));
      return (await this.rest.get<{ Id: string }>("/images/base/json")).Id;
    });
  }

  /** A container that runs a script and then waits, with the inputs at `/in`. */
  container(name: string, script = ":"): Promise<unknown> {
    return this.once(`container ${name}`, async () => {
      await this.image();
      await this.sh(`docker run -d --name ${name} -v $in:/in:ro base sh -c '${script}; ${IDLE}'`);
    });
  }

  /** The same as a service on one node. Resolves to its tasks when they run. */
  service(name: string, place: Place, replicas = 1, script = ":"): Promise<Task[]> {
    return this.once(`service ${name}`, async () => {
      const { ID } = await this.rest.post<{ ID: string }>("/services/create", {
        Name: name,
        TaskTemplate: {
          ContainerSpec: {
            Image: await this.image(),
            Args: ["sh", "-c", `${script}; ${IDLE}`],
            Mounts: [{ Type: "bind", Source: this.inputs.dir, Target: "/in", ReadOnly: true }],
          },
          Placement: { Constraints: [`node.role==${place === "local" ? "manager" : "worker"}`] },
        },
        Mode: { Replicated: { Replicas: replicas } },
      });
      return await this.running(ID, replicas);
    });
  }

  /** Waits until so many tasks of a service run. */
  running(service: string, count: number): Promise<Task[]> {
    const look = async () => {
      const tasks = (await tasksOf(this.rest, service)).filter(({ Status }) => Status.State === "running");
      return tasks.length === count ? tasks : undefined;
    };
    return poll(`${count} running tasks of ${service}`, look, 10);
  }

  /** Waits until no node has a container with this label. */
  async removed(label: string): Promise<void> {
    const path = `/containers/json?all=1&filters=${encodeURIComponent(JSON.stringify({ label: [label] }))}`;
    for (const socket of Object.values(this.#sockets)) {
      const isGone = async () => (await new Rest(socket).get<unknown[]>(path)).length === 0 || undefined;
      await poll(`the removal of ${label}`, isGone);
    }
  }

  /** How a client reaches a task on the worker: Creel's by the manager, and dockerd's by the worker's socket. */
  async remoteTask(): Promise<{ target: string; place: Place; container: string }> {
    const [task] = await this.service("far", "remote");
    const container = task!.Status.ContainerStatus!.ContainerID;
    return this.#isCreel
      ? { target: "far", place: "local", container }
      : { target: container, place: "remote", container };
  }
}
