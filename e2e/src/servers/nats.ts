import assert from "node:assert/strict";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";

/** Debian's nats-server on a lab host. It is killed with the host, and its files are removed with the lab. */
export class NatsServer {
  /** HOST:PORT */
  readonly address: string;
  /** The folder of its files. */
  readonly dir: string;
  readonly #lab: Lab;
  readonly #node: string;
  readonly #port: number;
  #pid = "";

  constructor(lab: Lab, node: string, port: number) {
    this.#lab = lab;
    this.#node = node;
    this.#port = port;
    this.address = `${lab.node(node).address}:${port}`;
    this.dir = mkdtempSync(join(lab.dir, node, "nats-"));
  }

  /** Starts the server, or starts it again; `config` is added to its configuration. */
  async start(config = ""): Promise<void> {
    const file = join(this.dir, "nats.conf");
    writeFileSync(file, `port: ${this.#port}\n${config}\n`);
    const command = 'nats-server -c "$0" >>"$0.log" 2>&1 & echo $!';
    const started = this.#lab.exec(this.#node, ["sh", "-c", command, file]);
    assert.equal(started.code, 0, started.stderr);
    this.#pid = started.stdout.trim();
    await until(`nats-server on ${this.address}`, async () => this.#listens());
  }

  /** A configuration with JetStream. */
  jetStream(): string {
    return `jetstream { store_dir: "${join(this.dir, "store")}", max_file_store: 2G }`;
  }

  async kill(): Promise<void> {
    this.#lab.exec(this.#node, ["kill", "-9", this.#pid]);
    await until("the end of nats-server", async () => !this.#listens());
  }

  #listens(): boolean {
    const { stdout } = this.#lab.exec(this.#node, ["cat", "/proc/net/tcp6", "/proc/net/tcp"]);
    const hex = this.#port.toString(16).toUpperCase().padStart(4, "0");
    return new RegExp(`^\\s*\\d+: \\w+:${hex} \\w+:0000 0A `, "m").test(stdout);
  }
}
