import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Node } from "@creel/shared/api/nodes";
import { OLDEST_PEER } from "@creel/shared/version";
import { remainingNodes, requireUpgradePath } from "../src/commands/cluster/upgrade.ts";
import { startDrain } from "../src/commands/node/drain.ts";
import { planRemoval, removeStack } from "../src/commands/stack/remove.ts";
import { queryNodePaths } from "../src/commands/stack/up/inspect.ts";
import type { Context } from "../src/context.ts";
import { Client } from "../src/rest/client.ts";

const TOO_OLD = "0.0.1";
const UPGRADE_ADVICE = /Creel on old is older than .*creel cluster upgrade/;
const STACK = { model: { services: {} }, folder: "/shop", localPaths: new Map(), positions: new Map() };

describe("the release of a manager", () => {
  let server: Server;
  let changes: string[];
  afterEach(() => server.close());

  /** Connects to a daemon of this version, which gives one response to all other requests. */
  async function connect(ServerVersion: string, body: object, status = 200): Promise<Context> {
    changes = [];
    server = createServer(({ url = "" }, response) => {
      if (url.endsWith("/info")) return void response.end(JSON.stringify({ Name: "old", ServerVersion }));
      changes.push(url);
      response.writeHead(status).end(JSON.stringify(body));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const { port } = server.address() as AddressInfo;
    return { client: new Client({ host: "127.0.0.1", port }) } as Context;
  }

  it("stops a removal or a drain before it is sent, if it is too old", async () => {
    const context = await connect(TOO_OLD, {});
    await assert.rejects(planRemoval(context, "shop", { Volumes: true }), UPGRADE_ADVICE);
    await assert.rejects(removeStack(context, "shop", { Volumes: true }, false), UPGRADE_ADVICE);
    await assert.rejects(startDrain(context.client, "n1", {}), UPGRADE_ADVICE);
    assert.deepEqual(changes, []);
  });

  it("stops a deployment if it is too old", async () => {
    const context = await connect(TOO_OLD, { Memory: { OutdatedNodes: [] } });
    await assert.rejects(queryNodePaths(context, "shop", STACK), UPGRADE_ADVICE);
  });

  it("lets a deployment through if it is the oldest supported one", async () => {
    const context = await connect(OLDEST_PEER, { Memory: { OutdatedNodes: [] }, Volumes: ["shop_db"] });
    assert.deepEqual((await queryNodePaths(context, "shop", STACK)).Volumes, ["shop_db"]);
  });

  it("names a node of the previous release that lacks a route", async () => {
    const { client } = await connect(OLDEST_PEER, { message: "page not found" }, 404);
    await assert.rejects(client.call("GET /creel/procedures"), /this command needs a newer release/);
  });

  for (const [status, message] of [
    [404, "page not found"],
    [501, "not implemented"],
  ] as const)
    for (const version of [TOO_OLD, "0.10.0", "28.3.0"])
      it(`${version} ${version === TOO_OLD ? "explains" : "does not explain"} the status ${status}`, async () => {
        const { client } = await connect(version, { message }, status);
        const expected = version === TOO_OLD ? UPGRADE_ADVICE : { message };
        await assert.rejects(client.call("GET /creel/procedures"), expected);
      });
});

describe("cluster upgrade", () => {
  const node = (Hostname: string, EngineVersion: string, ManagerStatus?: object): Node =>
    ({
      Description: { Hostname, Engine: { EngineVersion } },
      Status: { State: "ready" },
      ManagerStatus,
    }) as Node;
  const manager = node("new", OLDEST_PEER, {});

  const down = (ready: Node): Node => ({ ...ready, Status: { ...ready.Status, State: "down" } });

  it("rejects a cluster whose version is too old, and names the nodes that hold it back", () => {
    const nodes = [manager, down(node("w", TOO_OLD)), node("m", TOO_OLD, {})];
    for (const version of [TOO_OLD, undefined])
      assert.throws(() => requireUpgradePath(nodes, version), {
        code: "cluster_too_old",
        message: /hold it back: m, w \(down\)\. .*creel node rm/,
      });
  });

  it("rejects it also if all those nodes are down", () => {
    const nodes = [manager, down(node("w", TOO_OLD))];
    assert.throws(() => requireUpgradePath(nodes, TOO_OLD), /hold it back: w \(down\)/);
  });

  it("accepts a node that the cluster has left behind already", () => {
    requireUpgradePath([manager, down(node("old", TOO_OLD))], OLDEST_PEER);
  });

  it("ends with what each remaining node needs", () => {
    const nodes = [
      node("a", "9.0.0"),
      node("b", OLDEST_PEER),
      down(node("c", OLDEST_PEER)),
      down(node("d", TOO_OLD)),
    ];
    assert.deepEqual(remainingNodes(nodes, "9.0.0"), [
      `b still runs ${OLDEST_PEER}, so the features of 9.0.0 are off: upgrade it too`,
      `c still runs ${OLDEST_PEER}, so the features of 9.0.0 are off: upgrade it when it is back, or run creel node rm c`,
      `d runs ${TOO_OLD}, and stays down until you install 9.0.0 there and reboot it`,
    ]);
  });
});
