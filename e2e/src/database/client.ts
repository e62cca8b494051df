import assert from "node:assert/strict";
import { get } from "node:http";
import { setTimeout as delay } from "node:timers/promises";
import { eventually, until } from "../wait.ts";

const PORT = 8080;

/** Commits rows through the hosts round-robin, and records those that the database has acknowledged. */
export class LedgerClient {
  readonly committed: number[] = [];
  /** Responses in which the program's version differs from its config's. */
  readonly #mixed = new Set<string>();
  readonly #addresses: string[];
  readonly #timeoutMs: number;
  readonly #done: Promise<void>;
  #stopped = false;

  /** `timeoutMs` applies to each request. */
  constructor(addresses: string[], timeoutMs = 5_000) {
    this.#addresses = addresses;
    this.#timeoutMs = timeoutMs;
    this.#done = this.#run();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#done;
  }

  /**
   * Waits until all hosts serve this version and new rows are committed, then asserts that no committed row is
   * missing.
   */
  async verify(version: number, within = 120_000): Promise<void> {
    const count = this.committed.length;
    await until("new rows are committed", async () => this.committed.length > count, within);
    const expected = [...this.committed];
    const answers = async () => {
      const all: string[][] = [];
      for (const address of [...this.#addresses, ...this.#addresses]) all.push(await this.#ask(address, ""));
      assert.deepEqual(new Set(all.map(([versions]) => versions)), new Set([`${version} ${version}`]));
      return all;
    };
    for (const [, ...rows] of await eventually(`version ${version} answers`, answers, within, 500)) {
      const found = new Set(rows.map(Number));
      assert.deepEqual(
        expected.filter((id) => !found.has(id)),
        [],
        "committed rows are missing",
      );
    }
    assert.deepEqual([...this.#mixed], [], "a program ran with the config of another version");
  }

  async #run(): Promise<void> {
    for (let id = 1; !this.#stopped; id++) {
      const answer = await this.#ask(this.#addresses[id % this.#addresses.length]!, `?${id}`).catch(
        () => undefined,
      );
      if (answer?.[1] === "INSERT 0 1") this.committed.push(id);
      await delay(150);
    }
  }

  /** Sends a request, and returns the lines of the response. Rejects unless its status is 200. */
  #ask(host: string, query: string): Promise<string[]> {
    return new Promise((resolve, reject) => {
      const options = {
        host,
        port: PORT,
        path: `/ledger${query}`,
        agent: false,
        signal: AbortSignal.timeout(this.#timeoutMs),
      };
      get(options, (response) => {
        response.toArray().then((chunks) => {
          const lines = Buffer.concat(chunks).toString().trim().split("\n");
          const [, built, config] = /^(\d+) (\d+)$/.exec(lines[0]) ?? [];
          if (built !== config) this.#mixed.add(lines[0]);
          if (response.statusCode === 200) resolve(lines);
          else reject(new Error(`${host} answers ${response.statusCode}: ${lines.join(" ")}`));
        }, reject);
      }).on("error", reject);
    });
  }
}
