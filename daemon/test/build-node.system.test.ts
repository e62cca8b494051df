import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { type Api, type ClusterBackend, createApi, limitedContext } from "@creel/api";
import { createLogger, systemClock, systemRandom, unary } from "@creel/shared";
import { BUILD_NODE_HEADER } from "@creel/shared/api/system";
import { ImageNode, ImageNodesService } from "@creel/shared/gen/cluster/v1/images.ts";
import { Availability, Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import { ClusterServer, type Identity, LiveIdentity } from "@creel/shared/tls";
import { connectEngine } from "@creel/worker";
import { override } from "../../api/src/backend/override.ts";
import { apiContext, noCluster } from "../../api/test/support.ts";
import { TestCluster } from "../../manager/test/harness/cluster.ts";
import type { NodeDependencies } from "../src/cluster/dependencies.ts";
import { startImageExchange } from "../src/cluster/image-exchange.ts";

const ENGINE = fileURLToPath(new URL("../../build/native/creel-engine", import.meta.url));
const CREEL = fileURLToPath(new URL("../../bin/creel", import.meta.url));
const COPY = "FROM scratch\nCOPY file /file\n";

describe("a build node with a real engine", function () {
  this.timeout(120_000);
  const children: ChildProcess[] = [];
  const apis: Api[] = [];
  let dir: string;
  let cluster: TestCluster;
  let manager: Awaited<ReturnType<typeof startNode>>;
  let builder: typeof manager;
  let record: Node;
  let target: string | undefined;
  const ports: Record<string, number> = {};

  async function startNode(name: string, certificate: Identity) {
    const [dataRoot, execRoot] = [join(dir, name), join(dir, `${name}-run`)];
    children.push(
      spawn(
        "unshare",
        [
          "-nm",
          ENGINE,
          "--data-root",
          dataRoot,
          "--exec-root",
          execRoot,
          "--storage-driver",
          "vfs",
          "--cgroup-parent",
          "/creel-test-builds",
        ],
        { stdio: "ignore" },
      ),
    );
    const engine = connectEngine(join(execRoot, "engine.sock"));
    for (let i = 0; i < 600 && (await engine.ready(1_000).catch(() => true)); i++) await delay(100);
    const identity = new LiveIdentity(certificate);
    const server = new ClusterServer({ identity, clock: systemClock });
    const dependencies = {
      engine,
      dataRoot,
      imageSocketDir: join(execRoot, "images"),
      registry: () => RegistryOptions.fromPartial({}),
      clock: systemClock,
      random: systemRandom,
      logger: createLogger("silent"),
    };
    const images = startImageExchange(dependencies as NodeDependencies, identity, (): string[] => [
      manager.addr,
    ]);
    images.serve(server);
    return {
      id: certificate.nodeId,
      addr: `127.0.0.1:${await server.listen("127.0.0.1:0")}`,
      engine,
      server,
      images,
    };
  }

  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "ce-"));
    mkdirSync(join(dir, "context"));
    cluster = await TestCluster.start(1);
    manager = await startNode("m", cluster.nodes[0]!.live.current());
    builder = await startNode("b", await cluster.join("worker"));
    const nodes = [manager, builder].map(({ id, addr }) => ImageNode.fromPartial({ id, addr }));
    manager.server.add(ImageNodesService, { list: unary(async () => ({ nodes })) }, { list: "anyone" });
    const backend: ClusterBackend = {
      ...noCluster,
      view: async () => override(cluster.nodes[0]!.manager.view(), { nodes: () => [record] }),
      control: (request) => cluster.nodes[0]!.manager.control(request),
      buildNode: manager.images.buildNode,
    };
    const admin = apiContext(manager.engine, backend);
    await admin.events.close();
    const deployer = limitedContext(admin, { name: "ci", role: "deployer", stacks: ["shop"] });
    for (const [user, context] of Object.entries({ admin, deployer })) {
      const api = await createApi(context);
      apis.push(api);
      const server = api.server();
      // only `creel up` sets the header itself, and it needs a whole cluster
      for (const event of ["request", "upgrade"])
        server.prependListener(event, ({ headers }: IncomingMessage) => {
          headers[BUILD_NODE_HEADER] = target;
        });
      await once(server.listen(0, "127.0.0.1"), "listening");
      ports[user] = (server.address() as AddressInfo).port;
    }
  });
  beforeEach(() => {
    writeFileSync(join(dir, "context/file"), randomBytes(3 << 20));
    record = Node.fromPartial({
      id: builder.id,
      spec: { labels: { "creel.build": "true" }, availability: Availability.AVAILABILITY_PAUSE },
      status: { state: NodeState.NODE_STATE_READY },
      manager: { addr: builder.addr },
    });
  });
  after(async () => {
    await Promise.all(children.map((child) => child.kill("SIGKILL") && once(child, "exit")));
    for (const api of apis) await api.close(0);
    for (const { images, engine, server } of [manager, builder]) {
      images.stop();
      engine.close();
      await server.stop();
    }
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  });

  async function creel(user: string, ...args: string[]): Promise<string> {
    const env = { ...process.env, DOCKER_CONFIG: dir };
    return (
      await promisify(execFile)(CREEL, ["-H", `tcp://127.0.0.1:${ports[user]}`, ...args], { env })
    ).stdout.trim();
  }
  function build(
    dockerfile: string,
    tags: string[],
    { user = "admin", maySync = false, isLocal = false } = {},
  ): Promise<string> {
    writeFileSync(join(dir, "context/Dockerfile"), dockerfile);
    target = isLocal ? undefined : builder.id;
    return creel(
      user,
      "build",
      "-q",
      ...tags.map((tag) => `--tag=${tag}`),
      ...(maySync ? [] : ["--compress"]),
      join(dir, "context"),
    );
  }
  const copySteps = async ({ engine }: typeof manager) =>
    (await engine.builds.diskUsage({ filter: undefined })).records.filter(({ description }) =>
      /copy/i.test(description),
    ).length;

  for (const maySync of [false, true])
    it(`runs the steps, and leaves the image on the manager, with ${maySync ? "a session" : "an archive"}`, async () => {
      const [here, there] = [await copySteps(manager), await copySteps(builder)];
      const id = await build(COPY, ["app"], { maySync });
      assert.equal(await build(COPY, ["app"], { maySync }), id);
      assert.deepEqual([await copySteps(manager), await copySteps(builder)], [here, there + 1]);
      const image = await manager.engine.images.inspect({ ref: "app" });
      assert.deepEqual([image.id, image.repoDigests], [id, []]);
      await assert.rejects(builder.engine.images.inspect({ ref: id }), /No such image/);
    });

  it("uses the manager's images and earlier results as base images", async () => {
    await build(COPY, ["base"], { isLocal: true });
    const middle = await build("FROM base\nCOPY file /second", []);
    await build(`FROM ${middle}\nCOPY --from=base /file /third`, ["app"]);
    assert.equal((await manager.engine.images.inspect({ ref: "app" })).diffIds.length, 3);
  });

  it("restricts a deployer as the manager does", async () => {
    const user = "deployer";
    const foreign = await build(COPY, ["blog_web"]);
    const steps = await copySteps(builder);
    const name = await build(COPY, [], { user });
    assert.equal(await copySteps(builder), steps + 1, "the admin's cache is not used");
    await creel(user, "image", "inspect", name);
    await assert.rejects(build(COPY, ["blog_web"], { user }), /may not change the image/);
    await assert.rejects(build(`FROM ${foreign}`, [], { user }), /may not name an image by its id/);
    await assert.rejects(
      build("FROM scratch\nADD http://127.0.0.1:1/a /a", [], { user }),
      /without --checksum/,
    );
    await assert.rejects(
      build("FROM scratch\nRUN --network=host true", [], { user }),
      /may not give a build/,
    );
    await assert.rejects(build("FROM scratch\nCOPY missing /", [], { user }), /^(?!.*unavailable).*missing/s);
  });

  const unusable: [string, Parameters<typeof Node.fromPartial>[0]][] = [
    ["is down", { status: { state: NodeState.NODE_STATE_DOWN } }],
    [
      "is drained",
      { spec: { labels: { "creel.build": "true" }, availability: Availability.AVAILABILITY_DRAIN } },
    ],
    ["does not have the label", { spec: {} }],
    ["must be true or false", { spec: { labels: { "creel.build": "yes" } } }],
    ["is arm64", { description: { platform: { architecture: "aarch64" } } }],
    ["cannot reach", { manager: { addr: "127.0.0.1:1" } }],
  ];
  for (const [reason, change] of unusable)
    it(`is unavailable with the reason "${reason}"`, async () => {
      record = Node.fromPartial({ ...record, ...change });
      await assert.rejects(build(COPY, ["app"]), new RegExp(`is unavailable: .*${reason}`));
    });

  it("is unavailable if the connection is lost during a build", async () => {
    const sockets: Socket[] = [];
    const network = createServer((near) => {
      const far = connect(Number(builder.addr.split(":")[1]), "127.0.0.1");
      for (const socket of [near, far]) sockets.push(socket.on("error", () => {}));
      near.pipe(far).pipe(near);
      near.on("data", () => near.bytesRead > 1 << 20 && cut());
    }).unref();
    await once(network.listen(0, "127.0.0.1"), "listening");
    record = Node.fromPartial({
      ...record,
      manager: { addr: `127.0.0.1:${(network.address() as AddressInfo).port}` },
    });
    const cut = () => {
      for (const socket of sockets) socket.destroy();
    };

    for (const maySync of [false, true])
      await assert.rejects(build(COPY, ["app"], { maySync }), /build node \S+ is unavailable/);
    network.close();
  });
});
