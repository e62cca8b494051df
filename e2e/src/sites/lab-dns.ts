// A real name server for a lab. It runs outside the nodes, so it survives the loss of any of them.
import { type ChildProcess, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { until } from "../wait.ts";
import { knotCommand } from "./knot.ts";

/** Not 53, since a local resolver may listen on that port on all addresses. */
const PORT = 15_353;

/** Knot with one zone, and a visitor's resolver. Call `stop` before the lab is removed. */
export class LabDns {
  readonly secret: string = randomBytes(32).toString("base64");
  /** For `creel route dns add --provider rfc2136`. */
  readonly variables: Record<string, string>;
  readonly #lab: Lab;
  readonly #zone: string;
  readonly #server: string;
  readonly #config: string;
  readonly #cache = new Map<string, { addresses: string[]; until: number }>();
  readonly #turns = new Map<string, number>();
  #knot: ChildProcess | undefined;

  /** `records`: further lines of the zone file. */
  constructor(lab: Lab, zone = "internal", records: string[] = []) {
    const address = lab.node("node1").address.replace(/\d+$/, "1");
    const dir = mkdtempSync(join(lab.dir, "dns-"));
    this.#lab = lab;
    this.#zone = zone;
    this.#server = `${address}:${PORT}`;
    this.#config = join(dir, "knot.conf");
    this.variables = {
      RFC2136_NAMESERVER: this.#server,
      RFC2136_TSIG_KEY: "creel",
      RFC2136_TSIG_ALGORITHM: "hmac-sha256.",
      RFC2136_TSIG_SECRET: this.secret,
    };
    const lines = ["$TTL 1", "@ SOA ns admin 1 60 60 600 1", "@ NS ns", `ns A ${address}`, ...records, ""];
    writeFileSync(join(dir, `${zone}.zone`), lines.join("\n"));
    writeFileSync(
      this.#config,
      `server:\n  listen: ${address}@${PORT}\n  rundir: ${dir}
database:\n  storage: ${dir}
log:\n  - target: ${dir}/log\n    any: info
key:\n  - id: creel\n    algorithm: hmac-sha256\n    secret: ${this.secret}
acl:\n  - id: update\n    key: creel\n    action: update\n    update-type: [A, AAAA]
zone:\n  - domain: ${zone}\n    storage: ${dir}\n    acl: update\n`,
    );
  }

  /** Starts the server. After `stop`, it resumes with the same records. */
  async start(): Promise<this> {
    this.#knot ??= spawn("setpriv", ["--pdeathsig=KILL", ...knotCommand(this.#config)], { stdio: "ignore" });
    await until("Knot serves its zone", () => this.resolver().resolveSoa(this.#zone));
    return this;
  }

  async stop(): Promise<void> {
    const knot = this.#knot;
    this.#knot = undefined;
    if (knot?.kill()) await once(knot, "exit");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /**
   * Makes the names resolve to the healthy nodes, and waits for their records. Calling it again clears the nodes'
   * hold-downs.
   */
  async publish(names: string[], ttlSeconds = 5, manager = "node1"): Promise<void> {
    const rest = this.#lab.rest(manager);
    await rest.post("/creel/routes/dns", {
      Name: this.#zone,
      Provider: "rfc2136",
      Env: this.variables,
      Certificates: false,
    });
    for (const Name of names)
      await rest.post("/creel/routes/records", { Name, TTL: ttlSeconds, Private: true });
    await until("the records are published", async () =>
      (await rest.get<{ Name: string; State: string }[]>("/creel/routes/records")).every(
        ({ Name, State }) => !names.includes(Name) || State === "synced",
      ),
    );
  }

  /** A new resolver, with an empty cache, that queries only this server. */
  resolver(): Resolver {
    const resolver = new Resolver({ timeout: 5_000, tries: 3 });
    resolver.setServers([this.#server]);
    return resolver;
  }

  /** The name's A records at this moment, sorted. */
  async records(name: string): Promise<string[]> {
    return (await this.resolver().resolve4(name)).sort();
  }

  /** Resolves like a caching resolver: keeps a response for its TTL, and rotates the addresses with each call. */
  async resolve(name: string): Promise<string[]> {
    let entry = this.#cache.get(name);
    if (!entry || performance.now() >= entry.until) {
      const askedAt = performance.now();
      const records = await this.resolver().resolve4(name, { ttl: true });
      entry = {
        addresses: records.map(({ address }) => address),
        until: askedAt + 1000 * (records[0]?.ttl ?? 0),
      };
      this.#cache.set(name, entry);
    }
    const turn = this.#turns.get(name) ?? 0;
    this.#turns.set(name, turn + 1);
    const first = turn % entry.addresses.length;
    return [...entry.addresses.slice(first), ...entry.addresses.slice(0, first)];
  }
}
