import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { NatsServer } from "./nats-server.ts";
import { historyAt, manage, message, reports, sent, usePublishers } from "./publishers.ts";

/** An account with the permissions that the manual lists. */
const ACCOUNTS = `accounts {
  SYS { users: [{ user: admin, password: x }] }
  TEAM {
    jetstream: enabled
    users: [{ user: creel, password: x, permissions: { publish: ["creel.>", "$JS.API.>"], subscribe: ["creel.>", "_INBOX.>"] } }]
  }
}
system_account: SYS`;

async function freePorts(count: number): Promise<number[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => (server.address() as AddressInfo).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

describe("the publisher with a NATS cluster of three servers", function () {
  this.timeout(600_000);
  let dir: string;
  let servers: { server: NatsServer; config: string }[];
  let url: string;
  const publisher = usePublishers();
  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "creel-bus-"));
    const ports = await freePorts(3);
    const routes = ports.map((port) => `"nats://127.0.0.1:${port}"`).join(", ");
    servers = ports.map((port, index) => {
      const own = mkdtempSync(join(dir, "server-"));
      const config = `server_name: s${index}
        cluster { name: c, listen: "127.0.0.1:${port}", routes: [${routes}] }
        jetstream { store_dir: "${own}/store", max_file_store: 2G }
        ${ACCOUNTS}`;
      return { server: new NatsServer(own), config };
    });
    for (const { server, config } of servers) await server.start(config);
    url = servers.map(({ server }) => `nats://creel:x@${server.address}`).join(",");
  });
  afterEach(async () => {
    for (const { server } of servers) await server.kill();
    rmSync(dir, { recursive: true, force: true });
  });

  for (const replicas of [1, 3])
    it(`loses no line while each server is killed in turn, with ${replicas} replicas of the stream`, async () => {
      // the servers have not elected a leader yet
      const bus = publisher(url, "max-size=100m", `replicas=${replicas}`);
      const wanted: string[] = [];
      const load = setInterval(() => {
        wanted.push(`line ${wanted.length}`);
        bus.add(message("creel.c.logs.web.1", wanted.at(-1)!));
      }, 10);
      try {
        for (const { server, config } of servers) {
          await sent(bus, "creel.c.end", "");
          await server.kill();
          await delay(30_000);
          // a replicated stream goes on without the server
          if (replicas === 3) await sent(bus, "creel.c.end", "");
          await server.start(config);
          await delay(5_000);
        }
      } finally {
        clearInterval(load);
      }
      await sent(bus, "creel.c.end", "");
      assert.equal(bus.problem, "");
      const stored = (await historyAt(url)).filter((body) => body !== "");
      assert.deepEqual(stored.toSorted(), wanted.toSorted());
      const { config } = await manage(url, ({ streams }) => streams.info("creel"));
      assert.equal(config.num_replicas, replicas);
    });

  it("adds replicas to an existing stream, and leaves them without the option", async () => {
    for (const [options, replicas] of [
      [[], 1],
      [["replicas=3"], 3],
      [[], 3],
    ] as const) {
      await sent(publisher(url, "max-size=100m", ...options), "creel.c.end", "");
      const { config } = await manage(url, ({ streams }) => streams.info("creel"));
      assert.equal(config.num_replicas, replicas);
    }
  });

  it("creates the stream and stops warning once the servers have room for it", async () => {
    const other = { name: "other", subjects: ["other"], max_bytes: 1800 << 20, num_replicas: 3 };
    await sent(publisher(url, "max-size=1m"), "creel.c.end", "");
    await manage(url, ({ streams }) => streams.delete("creel").then(() => streams.add(other)));
    const bus = publisher(url);
    await reports(bus, /keeps no history/);
    await manage(url, ({ streams }) => streams.delete("other"));
    await reports(bus, /^$/);
    await sent(bus, "creel.c.end", "stored");
    assert.deepEqual(await historyAt(url), ["stored"]);
  });
});
