import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

/** Debian's nats-server at an address of the loopback interface. */
export class NatsServer {
  readonly #file: string;
  #port = -1;
  #process: ChildProcess | undefined;

  /** `dir` receives its files. */
  constructor(dir: string) {
    this.#file = join(dir, "nats.conf");
  }

  /** HOST:PORT; the port stays the same after a restart. */
  get address(): string {
    return `127.0.0.1:${this.#port}`;
  }

  async start(config = ""): Promise<void> {
    writeFileSync(this.#file, `listen: "127.0.0.1:${this.#port}"\n${config}\n`);
    const child = spawn("nats-server", ["-c", this.#file], { stdio: ["ignore", "ignore", "pipe"] });
    this.#process = child;
    let output = "";
    // the server exits if nobody reads its log
    const ready = new Promise<void>((resolve, reject) => {
      child.on("exit", () => reject(new Error(`nats-server has ended: ${output}`)));
      child.stderr.on("data", (chunk) => {
        output += chunk;
        if (output.includes("Server is ready")) resolve();
      });
    });
    await ready;
    this.#port = Number(/client connections on 127\.0\.0\.1:(\d+)/.exec(output)?.[1]);
  }

  async kill(): Promise<void> {
    const child = this.#process;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    child.kill("SIGKILL");
    await once(child, "exit");
  }
}
