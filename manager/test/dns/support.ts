import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { CreelError, createLogger } from "@creel/shared";
import { PublishHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { DetectedProblem } from "../../src/diagnostics/causes/problem.ts";
import { DnsController } from "../../src/features/network/dns/controller.ts";
import { dnsProblems } from "../../src/features/network/dns/describe.ts";
import type { RecordSnapshot } from "../../src/features/network/dns/providers/provider.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { Cluster } from "../stacks/cluster.ts";

export const [A, B, C] = ["203.0.113.1", "203.0.113.2", "203.0.113.3"];
export const SHOP = "shop.example";
export const TOKEN = "very-secret-token";

/** A cluster of the nodes a, b and c, with one name published at an in-memory provider. */
export class DnsCluster extends Cluster {
  records: string[] = [];
  ttl = 60;
  reads = 0;
  writes = 0;
  failure: Error | undefined;
  hasQuorum = true;
  afterWrite = (): void => {};
  #controller: DnsController | undefined;

  constructor() {
    super();
    for (const [id, publicIpv4] of Object.entries({ a: A, b: B, c: C }))
      this.setNode(id, undefined, { ...(this.view.node(id)?.description ?? assert.fail()), publicIpv4 });
    const domain = {
      name: SHOP,
      provider: "hetzner",
      environment: { HETZNER_API_TOKEN: TOKEN },
      recordsOnly: true,
    };
    this.request("setDnsDomain", DnsDomain.fromPartial(domain));
    this.publish();
  }

  get problem(): DetectedProblem | undefined {
    return dnsProblems({ view: this.view, now: this.now, sources: [] })[0];
  }

  publish(more: Partial<PublishHost> = {}): void {
    this.request("publishHost", PublishHost.fromPartial({ host: SHOP, ...more }));
  }

  elect(): void {
    this.#controller = undefined;
    this.hasQuorum = true;
  }

  /** Runs the loops and the controller, and returns the records. */
  async after(seconds: number): Promise<string[]> {
    this.#controller ??= new DnsController(() => ({ read: async () => this.#read() }));
    const context: ControllerContext = {
      view: () => this.view,
      propose: async (actions) => {
        if (!this.hasQuorum) throw new CreelError("no_leader");
        assert.deepEqual(this.apply(...actions).refusals, []);
      },
      wake: () => {},
      peers: { open: () => assert.fail("unexpected connection") },
      signal: new AbortController().signal,
      clock: { now: () => this.now, after: () => assert.fail() },
      random: this.random,
      logger: createLogger("silent"),
    };
    for (let second = 0; second < seconds; second++) {
      this.run(1_000);
      await this.#controller.run(context);
      await turn();
    }
    return this.records;
  }

  #read(): RecordSnapshot {
    this.reads++;
    if (this.failure) throw this.failure;
    return {
      records: this.records.map((address) => ({ address, ttl: this.ttl })),
      write: async ({ addresses, ttl }) => {
        this.records = addresses.toSorted();
        this.ttl = ttl;
        this.writes++;
        this.afterWrite();
      },
    };
  }
}
