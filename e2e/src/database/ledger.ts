import assert from "node:assert/strict";
import { cpSync, existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { type Cli, creel, docker } from "../clients/cli.ts";
import { loadEverywhere } from "../images/images.ts";
import { takeOffline } from "../lab/offline.ts";
import { until } from "../wait.ts";
import { LedgerClient } from "./client.ts";
import { programsImage } from "./programs.ts";

/** Copies the stack of e2e/stacks/ledger to a folder, with this version. */
export function writeLedger(dir: string, version: number): void {
  cpSync(join(root, "e2e/stacks/ledger"), dir, { recursive: true });
  writeFileSync(join(dir, "version"), `${version}\n`);
}

/** Retries a command until it succeeds, as an operator would during a node failure. */
export function insist(cli: Cli, ...args: string[]): Promise<string> {
  return until(args.join(" "), () => cli.ok(...args), 120_000, 500);
}

/** The stack `ledger` on a lab, with a client that commits rows all the time. */
export class Ledger {
  readonly lab: Lab;
  readonly client: LedgerClient;
  /** The version that was deployed last. */
  version = 0;

  private constructor(lab: Lab, entries: Lab["nodes"]) {
    this.lab = lab;
    this.client = new LedgerClient(entries.map(({ address }) => address));
  }

  /** `entries`: the nodes through which the client connects. */
  static async start(lab: Lab, entries = lab.nodes): Promise<Ledger> {
    takeOffline(lab);
    await loadEverywhere(lab, [await programsImage()]);
    await docker(lab).ok("swarm", "update", "--dispatcher-heartbeat", "1s");
    const ledger = new Ledger(lab, entries);
    await ledger.release("node1");
    return ledger;
  }

  get #dir(): string {
    return join(this.lab.dir, "ledger");
  }

  /** The folder of the database's volume on a node. */
  dataOn(node: string): string {
    return join(this.lab.dir, node, "data/volumes/ledger_data/_data");
  }

  /** The only node that has a database. */
  get home(): string {
    const homes = this.lab.nodes.filter(({ name }) => existsSync(join(this.dataOn(name), "pg")));
    assert.equal(homes.length, 1, `nodes with a database: ${homes.map(({ name }) => name)}`);
    return homes[0]!.name;
  }

  /** Builds the next version under the same tag, and deploys it with its config. */
  async release(via: string): Promise<void> {
    writeLedger(this.#dir, ++this.version);
    await insist(creel(this.lab, via), "build", "-q", "-t", "ledger:1", this.#dir);
    await this.up(via);
  }

  async up(via: string): Promise<void> {
    await insist(creel(this.lab, via), "up", "-d", "-f", join(this.#dir, "compose.yaml"));
  }

  /** Asserts that no committed row is missing, the latest version is served, and the volume never had two servers. */
  async verify(): Promise<void> {
    await this.client.verify(this.version).catch(async (error: Error) => {
      const { stdout } = await docker(this.lab).run(["stack", "ps", "--no-trunc", "ledger"]);
      throw new Error(`${error.message}\n${stdout}`, { cause: error });
    });
    assert.ok(!existsSync(join(this.dataOn(this.home), "twice")), "two servers had the volume open");
  }
}
