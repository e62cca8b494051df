import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Node } from "@creel/shared/api/nodes";
import { requireUpgradePath } from "../src/commands/cluster/upgrade.ts";
import { planRemoval } from "../src/commands/stack/remove.ts";
import { queryNodePaths } from "../src/commands/stack/up/inspect.ts";
import type { Context } from "../src/context.ts";
import { Client } from "../src/rest/client.ts";

const WAY_UP = /Creel on old is older than 0\.4\.0.*creel cluster upgrade .* client of 0\.4\.0/;

describe("the client of an old cluster", () => {
  let server: Server;
  afterEach(() => server.close());

  /** Starts a deployment against a daemon of this version. Without `paths`, it lacks that route. */
  async function deploy(ServerVersion: string, paths?: object): Promise<unknown> {
    server = createServer(({ url }, response) => {
      const body = url?.endsWith("/info") ? { Name: "old", ServerVersion } : paths;
      response.writeHead(body ? 200 : 404).end(JSON.stringify(body ?? { message: "page not found" }));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = new Client({ host: "127.0.0.1", port: (server.address() as AddressInfo).port });
    const stack = { model: { services: {} }, folder: "/shop", localPaths: new Map(), positions: new Map() };
    return await queryNodePaths({ client } as Context, "shop", stack);
  }

  it("says how to upgrade 0.2.0, which lacks the route", () => assert.rejects(deploy("0.2.0"), WAY_UP));

  it("says how to upgrade 0.3.0, which keeps no record", () => assert.rejects(deploy("0.3.0", {}), WAY_UP));

  it("names an old node beside a supported manager", () =>
    assert.rejects(deploy("0.4.0", { Memory: { OutdatedNodes: ["old"] } }), WAY_UP));

  it("takes undeclared volumes out of the removal that 0.5.0 plans", async () => {
    const volumes = ["shop_pg15", "shop_pg17"].map((Name) => ({ Name, Services: [] }));
    const responses: Record<string, object> = {
      plan: { Volumes: volumes, Warnings: [] },
      paths: { Memory: { Paths: [] } },
      services: [],
      volumes,
    };
    server = createServer(({ url = "" }, response) =>
      response.end(JSON.stringify(responses[url.replace(/\?.*/, "").replace(/.*\//, "")])),
    );
    await once(server.listen(0, "127.0.0.1"), "listening");
    const client = new Client({ host: "127.0.0.1", port: (server.address() as AddressInfo).port });
    const plan = await planRemoval({ client } as Context, "shop", {
      Volumes: true,
      DeclaredVolumes: ["shop_pg17"],
    });
    assert.deepEqual([plan.Volumes, plan.Orphans], [[volumes[1]], ["shop_pg15"]]);
  });

  for (const version of ["0.4.0", "0.10.0", "28.3.0"])
    it(`does not call ${version} too old`, () => assert.rejects(deploy(version), /page not found/));
});

describe("cluster upgrade", () => {
  const node = (Hostname: string, EngineVersion: string, ManagerStatus?: object): Node =>
    ({
      Description: { Hostname, Engine: { EngineVersion } },
      Status: { State: "ready" },
      ManagerStatus,
    }) as Node;
  const manager = node("new", "0.4.0", {});

  it("rejects a manager older than 0.4.0", () => {
    const nodes = [manager, node("old", "0.3.0", {})];
    assert.throws(() => requireUpgradePath(nodes, nodes), WAY_UP);
  });

  it("accepts such a worker only if it is upgraded too", () => {
    const nodes = [manager, node("old", "0.3.0")];
    requireUpgradePath(nodes, nodes);
    assert.throws(() => requireUpgradePath(nodes, [manager]), WAY_UP);
  });
});
