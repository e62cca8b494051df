// The owners and grants that a cluster gets from what release 0.3.0 has stored.
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { type Cli, cliAt, docker } from "../src/clients/cli.ts";
import type { TestUser } from "../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../src/images/images.ts";
import { until } from "../src/wait.ts";
import { QUICK, useWorld, WAIT_MS } from "../test/users/world.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

describe("the deployers of a cluster of 0.3.0", function () {
  this.timeout(900_000);
  const previous = useRelease(RELEASES["0.3.0"]);
  const world = useWorld({ installation: previous });
  const { project, write, sh } = world;
  let ci: TestUser;
  let nginx: TestUser;
  /** The client of 0.3.0. */
  let earlier: Cli;

  const on = (node: string) => ({
    stop_signal: QUICK.stop_signal,
    command: "sleep 10000",
    deploy: { ...QUICK.deploy, placement: { constraints: [`node.hostname==${node}`] } },
  });
  const build = (name: string) => {
    const context = dirname(write("context/Dockerfile", "FROM base\nENV MADE=here\n"));
    return ["build", "-q", "-t", name, context];
  };
  const create = (name: string, mount: string) => [
    ...["service", "create", "-d", "--replicas=0", "--name", name, "--mount", mount, "base"],
  ];
  const refused = async (client: Cli, args: string[], words: RegExp) =>
    assert.match((await client.fails(...args)).stderr, words);
  const deviceOf = (file: string) => ["type=none", "o=bind", `device=${dirname(file)}`];

  /** Deploys a version of the stack, whose services must then have it and their data. */
  async function release(client: Cli, version: number): Promise<void> {
    write("shop/Dockerfile", `FROM base\nRUN echo ${version} > /version\n`);
    const environment = { VERSION: `${version}` };
    const services = {
      web: { ...on("node1"), build: ".", image: "shop-web", volumes: ["eu_cache:/data"], secrets: ["key"] },
      files: { ...on("node2"), image: "base", environment, volumes: ["nfs:/data"] },
    };
    const volumes = { eu_cache: {}, nfs: { external: true, name: "shop_nfs" } };
    const secrets = { key: { external: true, name: "shop_key" } };
    await client.ok("up", "--build", ...project("shop", { services, volumes, secrets }));
    if (version === 1) await sh("shop_web", "echo cached > /data/file");
    assert.equal(await sh("shop_web", "cat /version /data/file /run/secrets/key"), `${version}\ncached\nkey`);
    assert.equal(
      await sh("shop_files", "echo $VERSION > /data/file; cat /data/*"),
      `${version}\non the server`,
    );
  }

  before("uses the previous release", async () => {
    const { lab } = world;
    const admin = docker(lab);
    await loadEverywhere(lab, [await busyboxImage("nginx:1")]);
    ci = await world.deployer("ci", "--stack", "shop");
    nginx = await world.deployer("nginx", "--stack", "nginx");
    earlier = cliAt(join(previous, "bin/creel"), world.dir, "ci");
    await admin.ok("secret", "create", "shop_key", write("key", "key"));
    const server = deviceOf(write("server/marker", "on the server")).flatMap((each) => ["--opt", each]);
    await docker(lab, "node2").ok("volume", "create", ...server, "shop_nfs");
    const options = deviceOf(write("node/marker", "of the node")).map((each) => `volume-opt=${each}`);
    await admin.ok(...create("shop_agent", `src=shop_host,dst=/host,ro,${options}`));
    await ci.docker.ok(...create("shop_reader", "src=shop_host,dst=/host,ro"));
    await release(earlier, 1);
    await earlier.ok(...build("shop-tools"));
    await admin.ok("tag", "base", "shop-of-admin");

    const eu = { db: { ...on("node1"), image: "base", volumes: ["data:/data"] } };
    const file = write("eu.yaml", JSON.stringify({ services: eu, volumes: { data: {} } }));
    await admin.ok("stack", "deploy", "--detach=false", "-c", file, "shop_eu");
    await admin.ok("stack", "rm", "--detach=false", "shop_eu");
  });

  it("deploy with the earlier client after the upgrade", async () => {
    for (const node of ["node2", "node1"]) await install(world.lab, node, root, "creeld");
    await until("the users' port", async () => (await ci.call("GET", "/services")).status === 200, WAIT_MS);
    await release(earlier, 2);
  });

  it("get grants for the volumes with a driver that they use, and keep their data", async () => {
    const grants = async () => await ci.creel.ok("user", "inspect", "--pretty", "ci");
    await until("the grants", async () => /Volumes: +shop_host:ro, shop_nfs$/m.test(await grants()), WAIT_MS);
    await release(ci.creel, 3);
    await ci.creel.ok("stack", "rollback", "shop");
    assert.equal(await sh("shop_web", "cat /version /data/file"), "2\ncached");
    await ci.creel.ok("service", "update", "-d", "--env-add", "A=b", "shop_reader");
  });

  it("keep the images that they have built, and get no others", async () => {
    await ci.creel.ok(...build("shop-tools:2"));
    await refused(ci.creel, build("shop-of-admin"), /has an image of this name/);
    await refused(nginx.creel, build("nginx:1"), /has an image of this name/);
  });

  it("lose what only a name gave them", async () => {
    await refused(ci.creel, create("shop_x", "src=shop_eu_data,dst=/m"), /the volume shop_eu_data/);
    await refused(ci.creel, create("shop_x", "src=shop_host,dst=/m"), /--volume shop_host\)/);
  });
});
