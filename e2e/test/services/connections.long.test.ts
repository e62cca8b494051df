import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { balancerOf, virtualAddressesOf } from "../../src/inspect/balancer.ts";
import { setResolvConf } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { MOUNTS, prepareSites, settled } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

const PROGRAM = "/creel/e2e/src/apps/connections.ts";
const NODES = ["node1", "node2", "node3"];
const IMAGE = [
  ...MOUNTS.flatMap(([from, to]) => ["--mount", `type=bind,src=${from},dst=${to},ro`]),
  ...["--entrypoint", "/node", "site", PROGRAM],
];

/** The manual's client and server, completed to programs. The client prints each call's replica and version, or its error. */
function grpcPrograms(): Record<"client" | "server", string> {
  const page = readFileSync(join(root, "docs/networking/grpc.md"), "utf8");
  const [client, server] = [...page.matchAll(/```js\n(.*?)```/gs)].map(([, code]) => code);
  const common = `
    const grpc = require("/creel/node_modules/@grpc/grpc-js");
    const definition = { quote: { path: "/shop.Pricing/Quote", requestSerialize: Buffer.from, requestDeserialize: String,
      responseSerialize: Buffer.from, responseDeserialize: String } };
    const Pricing = grpc.makeClientConstructor(definition, "Pricing");`;
  return {
    client: `${common}${client}
      setInterval(() => quote("?", (error, reply) => console.log(error ? "failed " + error.message : reply)), 50);`,
    server: `${common}${server}
      const name = process.env.VERSION + " " + require("os").hostname();
      server.addService(definition, { quote: (_, reply) => setTimeout(reply, 200, null, name) });
      server.bindAsync("0.0.0.0:50051", grpc.ServerCredentials.createInsecure(), () => {});`,
  };
}

describe("connections on three nodes", () => {
  const fixture = useLab({ nodes: 3, managers: 1 });
  const on = (node: string) => docker(fixture.lab, node);
  const run = (line: string, ...more: string[]) => on("node1").ok(...line.split(" "), ...more);
  const inGateway = (node: string, ...args: string[]) =>
    on(node).ok("exec", `gateway-${node}`, "/node", PROGRAM, ...args);

  before(async () => {
    await prepareSites(fixture.lab);
    await run("network create -d overlay --attachable app");
    await run("service create -q --name echo --network app -p 8000:8000", ...IMAGE, "server");
    for (const node of NODES)
      await on(node).ok("run", "-d", "--name", `gateway-${node}`, "--network", "app", ...IMAGE, "server");
  });

  it("start at another replica on each node, also after the replicas have changed", async () => {
    const { lab } = fixture;
    for (const replicas of [3, 4, 3]) {
      await run(`service scale -d echo=${replicas}`);
      await settled(lab, "echo");
      // a connection would advance the counters, so this reads the nodes' rules
      await eventually("all nodes have the replicas", async () => {
        for (const node of NODES) {
          const pid = Number(await on(node).ok("inspect", "-f", "{{.State.Pid}}", `gateway-${node}`));
          const network = await run("network inspect -f {{.Id}} app");
          assert.equal(balancerOf(lab, node).get("8000/tcp")?.length, replicas);
          assert.equal([...virtualAddressesOf(lab, node, pid, [network]).values()][0]?.length, replicas);
        }
        assert.equal((await listeningReplicas()).length, replicas);
      });
      const inside = await Promise.all(NODES.map((node) => inGateway(node, "ask", "echo")));
      const outside = await Promise.all(
        lab.nodes.map(({ address }) => text(connect(8000, address).end("0"))),
      );
      assert.deepEqual([new Set(inside).size, new Set(outside).size], [3, 3], `${inside}; ${outside}`);
    }
  });

  /** The open connections of each replica that accepts them, by `service stats`. */
  async function listeningReplicas(): Promise<number[]> {
    const format = ["--format", "{{.Conns}}"];
    const rows = await creel(fixture.lab).ok("service", "stats", "--no-stream", "--tasks", ...format, "echo");
    return rows
      .split("\n")
      .map(Number)
      .filter(Number.isInteger)
      .sort((a, b) => a - b);
  }

  it("are counted for each replica, and `why` says when they are very uneven", async () => {
    const { lab } = fixture;
    const why = () => creel(lab).ok("why", "echo");
    const counted = (expected: number[]) =>
      eventually("the connections are counted", async () =>
        assert.deepEqual(await listeningReplicas(), expected),
      );
    await run("service scale -d echo=2");
    await settled(lab, "echo");
    await eventually("node1 has two replicas", async () =>
      assert.equal(balancerOf(lab, "node1").get("8000/tcp")?.length, 2),
    );
    await run("run -d --name pool --network app", ...IMAGE, "hold", "echo", "20");
    const visitors = [1, 2].map(() => connect(8000, lab.node("node1").address).on("error", () => {}));
    try {
      await counted([11, 11]);
      await eventually("why lists them", async () =>
        assert.match(await why(), /open connections: echo.\d 11, echo.\d 11/),
      );
      assert.doesNotMatch(await why(), /uneven/);

      await run("service scale -d echo=3");
      await counted([0, 11, 11]);
      await eventually("why says so", async () => assert.match(await why(), /connections are very uneven/));
      await eventually("top shows them", async () =>
        assert.match(await creel(lab).ok("top"), /CONNS.*\n +echo .* 22 /),
      );
      const scrapes = await Promise.all(NODES.map((node) => lab.rest(node).get<string>("/metrics")));
      const series = scrapes
        .join("\n")
        .matchAll(/^creel_task_open_connections\{.*task="echo.\d",node="\w+"\} (\d+)$/gm);
      assert.deepEqual([...series].map(([, open]) => open).sort(), ["0", "11", "11"]);
    } finally {
      for (const socket of visitors) socket.destroy();
      await run("rm -f pool");
    }
  });

  it("get an answer long after the client has finished sending", async () => {
    // by default, conntrack forgets a half-closed connection after a minute
    const wait = "70000";
    const outside = fixture.lab.nodes.map(({ address }) => text(connect(8000, address).end(wait)));
    const answers = Promise.all([inGateway("node2", "ask", "echo", wait), ...outside]);
    let answered: string[] | undefined;
    answers.then(
      (all) => (answered = all),
      (error) => (answered = [String(error)]),
    );
    for (const answer of await until("all are answered", async () => answered))
      assert.match(answer, /^[\w.-]+$/);
  });

  it("look up hundreds of names at once, beside twenty queries a second for a dead domain", async () => {
    await run("run -d --name upstream --network host", ...IMAGE, "upstream", "127.0.0.2");
    await until("the DNS server listens", async () => (await run("logs upstream")) === "listening");
    setResolvConf(fixture.lab, "node1", "nameserver 127.0.0.2\n");
    assert.equal(await inGateway("node1", "lookups", "example.org", "300"), "[]");
  });

  it("of gRPC reach new replicas, and lose no call in an update, with the manual's settings", async () => {
    const { client, server } = grpcPrograms();
    const project = new Project(fixture.lab, "shop");
    const service = (code: string) => ({
      image: "site",
      entrypoint: ["/node", "-e", code],
      volumes: MOUNTS.map(([from, to]) => `${from}:${to}:ro`),
    });
    const up = async (VERSION: string, replicas: number): Promise<void> => {
      const pricing = { ...service(server), environment: { VERSION }, deploy: { replicas } };
      const gateway = { ...service(client), depends_on: ["pricing"] };
      await project.write({ "compose.yaml": JSON.stringify({ services: { pricing, gateway } }) }).ok("up");
    };
    const calls = async () => (await run("service logs --raw shop_gateway")).split("\n");
    const reached = (version: string, replicas: number, within?: number) =>
      until(
        `${replicas} replicas of ${version} have answered`,
        async () => new Set((await calls()).filter((line) => line.startsWith(version))).size === replicas,
        within,
        1_000,
      );
    await up("v1", 1);
    await reached("v1", 1);
    await up("v2", 1);
    await reached("v2", 1);
    await up("v2", 3);
    await reached("v2", 3, 60_000);
    await up("v3", 3);
    await reached("v3", 3);
    assert.deepEqual(
      (await calls()).filter((line) => !/^v\d /.test(line)),
      [],
    );
  });
});
