import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { busOptions } from "@creel/bus/options";
import { createLogger, systemClock, systemRandom } from "@creel/shared";
import { connect } from "nats";
import { ClusterEvents } from "../../src/bus/cluster-events.ts";
import { Publisher } from "../../src/bus/publisher.ts";
import { NatsServer } from "./nats-server.ts";

/** A manager that sees all events of its cluster. */
class TestManager {
  isLeading = false;
  readonly publisher: Publisher;
  readonly events: ClusterEvents;

  constructor(server: string, node: string) {
    this.publisher = new Publisher({
      bus: busOptions(server, []),
      node: () => node,
      dropped: () => assert.fail("dropped an event"),
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("fatal"),
    });
    this.publisher.start();
    this.events = new ClusterEvents({
      publisher: this.publisher,
      names: () => ({ cluster: "c", node }),
      isLeading: () => this.isLeading,
      clock: systemClock,
    });
  }

  see(...numbers: number[]): void {
    for (const n of numbers)
      this.events.add({
        sequence: `${n}.0`,
        timeNanos: Date.now() * 1e6,
        type: "service",
        action: "update",
        id: `s${n}`,
        attributes: { name: "web" },
      });
  }

  /** A manager subscribes at its first poll after connecting. Timers keep their order even on a busy machine. */
  async listens(): Promise<void> {
    while (!this.publisher.connection) await delay(10);
    await delay(1_200);
    await this.publisher.connection.flush();
  }

  async stop(): Promise<void> {
    this.events.stop();
    await this.publisher.stop();
  }
}

describe("the cluster's events on the bus", () => {
  const dir = mkdtempSync(join(tmpdir(), "creel-events-"));
  const server = new NatsServer(dir);
  after(async () => {
    await server.kill();
    rmSync(dir, { recursive: true, force: true });
  });

  it("are published exactly once, including those that a deposed leader had not published", async () => {
    await server.start();
    const [first, second] = ["n1", "n2"].map((node) => new TestManager(server.address, node)) as [
      TestManager,
      TestManager,
    ];
    const subscriber = await connect({ servers: server.address });
    const ids: string[] = [];
    subscriber.subscribe("creel.c.events.service.update", {
      callback: (_, message) => ids.push((message.json() as { Actor: { ID: string } }).Actor.ID),
    });
    await subscriber.flush();
    const until = async (count: number) => {
      for (const end = Date.now() + 60_000; ids.length < count; await delay(10))
        assert.ok(Date.now() < end, `only ${ids}`);
    };
    first.isLeading = true;
    await Promise.all([first.listens(), second.listens()]);
    second.see(1, 2);
    first.see(1, 2, 3);
    await until(3);
    await second.publisher.connection?.flush();
    // the first leader is cut off before it sees these
    second.see(3, 4, 5);
    first.isLeading = false;
    second.isLeading = true;
    await until(5);
    second.see(6);
    first.see(4, 5, 6);
    await until(6);
    await delay(1_200);
    assert.deepEqual(ids, ["s1", "s2", "s3", "s4", "s5", "s6"]);
    await subscriber.close();
    await Promise.all([first.stop(), second.stop()]);
  });
});
