import { createHash } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../../tools/src/lab/lab.ts";
import { type Cli, docker } from "../../../src/clients/cli.ts";

/** A node with one storage driver on a file system of its node. */
export class DriverNode {
  readonly driver: string;
  readonly #fixture: { lab: Lab };

  constructor(driver: string, fixture: { lab: Lab }) {
    this.driver = driver;
    this.#fixture = fixture;
  }

  get lab(): Lab {
    return this.#fixture.lab;
  }

  get cli(): Cli {
    return docker(this.lab);
  }

  /** A path in the node's data root. */
  data(...parts: string[]): string {
    return join(this.lab.dir, "node1/data", ...parts);
  }

  /** The driver's own folder of a container's files. */
  async filesOf(container: string): Promise<string> {
    const id = await this.cli.ok("inspect", "-f", "{{.Id}}", container);
    return this.data(this.driver, "containers", id, this.driver === "overlay2" ? "upper" : "fs");
  }

  /** Everything that the node lists and stores, except the states of its containers. */
  async inventory(): Promise<Record<string, string[]>> {
    const list = async (...args: string[]) => (await this.cli.ok(...args)).split("\n").sort();
    const kept = (...path: string[]) => readdirSync(this.data(...path)).sort();
    // waits for the files of removed images to be deleted
    await this.cli.ok("system", "df");
    return {
      images: await list("images", "-a", "--no-trunc", "--format", "{{.ID}} {{.Repository}}:{{.Tag}}"),
      containers: await list("ps", "-a", "--no-trunc", "--format", "{{.ID}} {{.Names}}"),
      volumes: await list("volume", "ls", "-q"),
      layers: kept(this.driver, "layers"),
      roots: kept(this.driver, "containers"),
      staging: kept(this.driver, "staging"),
      blobs: kept("content/sha256"),
      ingest: kept("content/ingest"),
      folders: kept("volumes"),
      records: kept("containers"),
    };
  }
}

/** The SHA-256 digest of a file. */
export function digestOf(path: string): string {
  return createHash("sha256").update(readFileSync(path)).digest("hex");
}
