import assert from "node:assert/strict";
import { type Rest, RestError } from "../../../../tools/src/rest.ts";
import type { Random } from "../../random.ts";
import { until } from "../../wait.ts";
import type { Killer } from "./killer.ts";
import { sideOperations } from "./side-operations.ts";

type ContainerState = "absent" | "created" | "running" | "exited";
type Outcome = "done" | "refused" | "lost";

/**
 * An operation on a container, with the container's state after success, and the possible states without a response.
 */
interface Operation {
  name: string;
  run: () => Promise<unknown>;
  expected: ContainerState;
  possible: ContainerState[];
}

/** The stream number of standard error, which reports a command that could not be started. */
const STDERR = 2;
const TIMEOUT_MS = 30_000;
/** How long an operation may continue after its caller is gone, if the engine was not killed. */
const CONTINUES_MS = 1500;

/**
 * A client with one container that runs random operations and records each response. The container's state must agree
 * with acknowledged operations; others may have happened or not.
 */
export class User {
  readonly #rest: Rest;
  readonly #random: Random;
  readonly #killer: Killer;
  readonly #name: string;
  readonly #spec: object;
  readonly #restarts: boolean;
  #possibleStates = new Set<ContainerState>(["absent"]);
  #id = "";
  #stopAsked = false;
  /** The possible contents of the container's file. */
  #content = new Set([""]);
  #count = 0;
  /** Number of operations by outcome. */
  readonly outcomes: Record<Outcome, number> = { done: 0, refused: 0, lost: 0 };
  /** Acknowledged images, with the possible contents of their file. */
  readonly #images = new Map<string, Set<string>>();
  /** Images whose removal was requested. */
  readonly #removedImages = new Set<string>();
  readonly #history: string[] = [];

  /** `spec`: the container's configuration; `restarts`: it has the policy `unless-stopped`. */
  constructor(name: string, spec: object, restarts: boolean, rest: Rest, random: Random, killer: Killer) {
    this.#name = name;
    this.#spec = spec;
    this.#restarts = restarts;
    this.#rest = rest;
    this.#random = random;
    this.#killer = killer;
  }

  /** Runs a random operation and updates the possible states. */
  async step(): Promise<void> {
    const state = await this.checkState();
    const operations = this.#operations(state);
    const operation = this.#pick(operations);
    const { kills } = this.#killer;
    const before = { ...kills };
    const outcome = await this.#run(operation);
    this.outcomes[outcome]++;
    this.#history.push(`${operation.name}: ${outcome}`);
    if (outcome === "done") this.#possibleStates = new Set([operation.expected]);
    else {
      const disturbed = kills.shim !== before.shim || this.#killer.orphans.has(this.#id);
      if (outcome === "refused" && !disturbed)
        this.#fail(`${operation.name} of a container that is ${state} was refused`);
      this.#possibleStates = new Set(operation.possible);
      if (kills.engine === before.engine) {
        const finished = async () => (await this.#inspect()) === operation.expected;
        await until(`${operation.name} to finish`, finished, CONTINUES_MS).catch(() => {});
      }
    }
  }

  /** Returns the container's state. Fails if it contradicts an acknowledged operation. */
  async checkState(): Promise<ContainerState> {
    const state = await this.#inspect();
    const allowed = new Set(this.#possibleStates);
    const ended = this.#killer.orphans.has(this.#id) && allowed.has("running");
    if (ended && (!this.#restarts || this.#stopAsked)) allowed.add("exited");
    if (this.#restarts && allowed.has("exited") && !this.#stopAsked) allowed.add("running");
    if (!allowed.has(state)) this.#fail(`it is ${state}, not ${[...allowed].join(" or ")}`);
    if (state === "exited") this.#killer.orphans.delete(this.#id);
    if (state === "absent") this.#content = new Set([""]);
    this.#possibleStates = new Set([state]);
    return state;
  }

  /** Removes the container and its images, after checking that acknowledged images exist with the right content. */
  async cleanUp(): Promise<void> {
    if ((await this.checkState()) !== "absent") {
      await this.#remove();
      this.#possibleStates = new Set(["absent"]);
      await this.checkState();
    }
    for (const image of [...this.#images.keys()]) await this.#checkImage(image);
  }

  #pick<T>(all: T[]): T {
    return all[this.#random(all.length)]!;
  }

  #fail(what: string): never {
    assert.fail(`${this.#name}: ${what}; last operations: ${this.#history.slice(-8).join(", ")}`);
  }

  async #run({ run, name }: Operation): Promise<Outcome> {
    const engineKills = this.#killer.kills.engine;
    try {
      await run();
      return "done";
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
      const { message } = error as Error;
      this.#history.push(`${name}: ${message}`);
      // The engine keeps execs only in memory.
      const isExecLost =
        this.#killer.kills.engine !== engineKills && message.includes("No such exec instance");
      return error instanceof RestError && error.status < 500 && !isExecLost ? "refused" : "lost";
    }
  }

  /** Waits until the daemon answers and the container is in a stable state. */
  #inspect(): Promise<ContainerState> {
    return until(
      `an answer about ${this.#name} (${this.#history.slice(-8).join(", ")})`,
      async () => {
        try {
          const { Id, State } = await this.#rest.get<{ Id: string; State: { Status: string } }>(
            `/containers/${this.#name}/json`,
          );
          this.#id = Id;
          if (["removing", "restarting", "paused"].includes(State.Status)) return undefined;
          return State.Status as ContainerState;
        } catch (error) {
          if (error instanceof RestError && error.status === 404) return "absent";
          throw error;
        }
      },
      TIMEOUT_MS,
    );
  }

  #operations(state: ContainerState): Operation[] {
    const path = `/containers/${this.#name}`;
    const states = (...all: ContainerState[]) => all;
    const started: ContainerState[] = ["created", "running", "exited"];
    const remove: Operation = {
      name: "remove",
      run: () => this.#remove(),
      expected: "absent",
      possible: states("absent", state, "exited"),
    };
    const start: Operation = {
      name: "start",
      run: () => {
        this.#stopAsked = false;
        return this.#rest.post(`${path}/start`);
      },
      expected: "running",
      possible: started,
    };
    const sideOperation: Operation = {
      ...this.#pick(sideOperations(this.#rest, this.#name, state === "running")),
      expected: state,
      possible: states(state),
    };
    const commit = { name: "commit", run: () => this.#commit(), expected: state, possible: states(state) };
    switch (state) {
      case "absent":
        return [
          {
            name: "create",
            run: () => this.#rest.post(`/containers/create?name=${this.#name}`, this.#spec),
            expected: "created",
            possible: states("absent", "created"),
          },
        ];
      case "created":
        return [start, start, start, sideOperation, remove];
      case "exited":
        return [start, start, commit, sideOperation, remove];
      case "running": {
        const stop: Operation = {
          name: "stop",
          run: () => {
            this.#stopAsked = true;
            return this.#rest.post(`${path}/stop?t=${this.#random(2)}`);
          },
          expected: "exited",
          possible: states("running", "exited"),
        };
        const exec = { name: "exec", run: () => this.#write(), expected: state, possible: states(state) };
        return [exec, exec, exec, sideOperation, sideOperation, commit, stop, remove];
      }
    }
  }

  #remove(): Promise<unknown> {
    this.#stopAsked = true;
    return this.#rest.delete(`/containers/${this.#name}?force=1&v=1`);
  }

  /** Checks the file in the container, and writes a new number to it. */
  async #write(): Promise<void> {
    const next = String(++this.#count);
    const script = `cat /kept 2>/dev/null; echo ${next} > /kept`;
    const { Id } = await this.#rest.post<{ Id: string }>(`/containers/${this.#name}/exec`, {
      AttachStdout: true,
      Cmd: ["sh", "-c", script],
    });
    const before = new Set(this.#content);
    this.#content.add(next).add("");
    const output = await this.#rest.call<string>("POST", `/exec/${Id}/start`, { Detach: false });
    const { ExitCode } = await this.#rest.get<{ ExitCode: number | null }>(`/exec/${Id}/json`);
    if (ExitCode !== 0) throw new Error(`exec ended with ${ExitCode}`);
    if (output.charCodeAt(0) === STDERR) throw new Error(output.slice(8));
    const found = output.slice(8).trim();
    if (!before.has(found)) this.#fail(`its file says '${found}', not ${[...before].join(" or ")}`);
    this.#content = new Set([next]);
  }

  async #commit(): Promise<void> {
    const image = `${this.#name}:${++this.#count}`;
    const content = new Set(this.#content);
    await this.#rest.post(`/commit?container=${this.#name}&repo=${this.#name}&tag=${this.#count}`);
    this.#images.set(image, content);
    if (this.#images.size > 2) await this.#checkImage([...this.#images.keys()][0]!);
  }

  /** Checks the file in a container of the image, then removes the image. */
  async #checkImage(image: string): Promise<void> {
    const content = this.#images.get(image)!;
    const name = `${this.#name}-image`;
    const path = `/containers/${name}`;
    const ignoreMissing = (error: RestError) => {
      if (error.status !== 404) throw error;
    };
    await this.#rest.delete(`${path}?force=1&v=1`).catch(ignoreMissing);
    try {
      await this.#rest.post(`/containers/create?name=${name}`, { Image: image });
    } catch (error) {
      if ((error as RestError).status !== 404 || !this.#removedImages.delete(image)) throw error;
      this.#images.delete(image);
      return;
    }
    const archive = await this.#rest.get<string>(`${path}/archive?path=/kept`).catch(ignoreMissing);
    // the content of the archive's only file begins in the second block
    const found = archive?.slice(512).match(/^\d+/)?.[0] ?? "";
    if (!content.has(found)) this.#fail(`${image} says '${found}', not ${[...content].join(" or ")}`);
    await this.#rest.delete(`${path}?force=1&v=1`);
    this.#removedImages.add(image);
    await this.#rest.delete(`/images/${image}`);
    this.#images.delete(image);
  }
}
