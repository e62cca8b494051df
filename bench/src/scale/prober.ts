import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";

const LIMIT_MS = 120_000;

/** A process in a container on the service's network that reports each address when it first answers. */
export class Prober {
  #child: ChildProcess;
  #waiting = new Map<string, () => void>();
  #ended: Promise<never>;

  constructor(socket: string, container: string, config: string) {
    const args = ["-H", `unix://${socket}`, "exec", "-i", container, "/load", "probe"];
    const env = { ...process.env, DOCKER_CONFIG: config };
    this.#child = spawn("docker", args, { env, stdio: ["pipe", "pipe", "inherit"] });
    this.#child.stdin!.on("error", () => {});
    createInterface({ input: this.#child.stdout! }).on("line", (line) => this.#waiting.get(line)?.());
    this.#ended = new Promise((_, reject) => {
      this.#child.on("exit", (code) => reject(new Error(`the prober ended with ${code}`)));
    });
    this.#ended.catch(() => {});
  }

  answered(address: string): Promise<void> {
    const answer = new Promise<void>((resolve) => this.#waiting.set(address, resolve));
    this.#child.stdin!.write(`${address}\n`);
    const timeout = delay(LIMIT_MS, undefined, { ref: false }).then(() => {
      throw new Error(`${address} does not answer`);
    });
    return Promise.race([answer, this.#ended, timeout]);
  }

  end(): void {
    this.#child.kill("SIGKILL");
  }
}
