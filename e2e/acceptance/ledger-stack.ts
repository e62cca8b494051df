// A stack that stores each request on its volume, and a client that records which ones were acknowledged.

import { Project } from "../src/clients/project.ts";
import { until } from "../src/wait.ts";
import type { World } from "./world.ts";

export const WRITE_EVERY_MS = 500;
const TIMEOUT_MS = 10_000;
const SERVER = `mkdir -p /tmp/cgi-bin; cd /tmp
cat > cgi-bin/write <<'END'
#!/bin/sh
printf 'Content-Type: text/plain\\r\\n\\r\\n'
echo row | busybox dd of=/data/$$QUERY_STRING conv=fsync 2>/dev/null && echo stored && ls /data
END
busybox chmod +x cgi-bin/write; exec busybox httpd -f -p 80`;

export class LedgerStack {
  readonly name: string;
  /** The number of requests that have failed. */
  failed = 0;
  readonly #world: World;
  readonly #port: number;
  /** The times at which the acknowledged writes were sent, which are also their names. */
  readonly #acknowledged: number[] = [];
  readonly #requests: Promise<unknown>[] = [];
  #timer: NodeJS.Timeout | undefined;

  constructor(world: World, name: string, port: number) {
    this.#world = world;
    this.name = name;
    this.#port = port;
  }

  /** Returns the output of `creel up`. */
  async up(labels: Record<string, string>, constraint: string, replicas = 1): Promise<string> {
    const db = {
      image: "busybox",
      pull_policy: "never",
      command: ["sh", "-c", SERVER],
      init: true,
      restart: "always",
      ports: [`${this.#port}:80`],
      volumes: ["data:/data"],
      deploy: {
        replicas,
        labels: { ...labels, "creel.backup": "false" },
        placement: { constraints: [constraint] },
      },
    };
    const compose = JSON.stringify({ services: { db }, volumes: { data: {} } });
    return await this.#project().write({ "compose.yaml": compose }).ok("up", "--probation=0s");
  }

  async down(): Promise<void> {
    await this.#project().ok("down", "-v", "--force");
  }

  startWriting(): void {
    this.#timer = setInterval(
      () => this.#requests.push(this.#write().catch(() => this.failed++)),
      WRITE_EVERY_MS,
    );
  }

  async stopWriting(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#requests);
  }

  /** Waits until it accepts a write, and returns all stored writes. */
  serves(ms: number = this.#world.deadlineMs): Promise<number[]> {
    return until(`${this.name} accepts writes`, () => this.#write(), ms, 1_000);
  }

  /** The times of the acknowledged writes that are missing. */
  async lostWrites(): Promise<number[]> {
    const stored = new Set(await this.serves());
    return this.#acknowledged.filter((time) => !stored.has(time));
  }

  async #write(): Promise<number[]> {
    const { address } = this.#world.lab.node(this.#world.node());
    const time = Date.now();
    const response = await fetch(`http://${address}:${this.#port}/cgi-bin/write?${time}`, {
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const [result, ...names] = (await response.text()).trim().split("\n");
    if (result !== "stored") throw new Error(`the write has failed with status ${response.status}`);
    this.#acknowledged.push(time);
    return names.map(Number);
  }

  #project(): Project {
    const project = new Project(this.#world.lab, this.name);
    project.node = this.#world.node();
    return project;
  }
}
