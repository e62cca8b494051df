import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildImage } from "../../tools/src/image.ts";
import { native, root } from "../../tools/src/root.ts";
import { program } from "../src/clients/cli.ts";
import { type Block, commandsOf } from "../src/clients/manual.ts";
import { busyboxImage } from "../src/images/images.ts";
import { createCluster, leaveCluster } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { dockerPlugins } from "../src/servers/docker-plugins.ts";
import { TestRegistry } from "../src/servers/registry.ts";
import { until } from "../src/wait.ts";

/** Pages whose commands start on nodes that are not in a cluster. */
const STANDALONE_PAGES = ["deploy/images.md", "deploy/build.md", "cluster/nodes.md"];
/** Pages whose commands run in the cluster that cluster/nodes.md describes. */
const CLUSTER_PAGES = [
  "deploy/services.md",
  "networking/networks.md",
  "deploy/stacks.md",
  "deploy/canary.md",
  "deploy/secrets.md",
  "reference/containers.md",
  "data/volumes.md",
  "monitor/troubleshooting.md",
  "monitor/monitoring.md",
  "reference/cli.md",
  "reference/api.md",
  "cluster/security.md",
  "cluster/users.md",
  "cluster/upgrade.md",
];

describe("the manual", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-m-"));
  const configFile = join(dir, "daemon.json");
  before(() => writeFileSync(configFile, "{}"));
  const fixture = useLab({ nodes: 3, join: false, flags: ["--config-file", configFile] });
  after(() => rmSync(dir, { recursive: true, force: true }));

  /** A mirror of Docker Hub with the images that the pages name; they are made here. */
  before(async () => {
    const { lab } = fixture;
    const registry = await TestRegistry.start(lab);
    const images = {
      "library/busybox": await busyboxImage("busybox:latest", [{ path: "bin/httpd", link: "busybox" }]),
      "traefik/whoami": await buildImage({
        tag: "whoami:latest",
        files: [{ path: "whoami", content: readFileSync(native("whoami")), mode: 0o755 }],
        entrypoint: ["/whoami"],
        env: ["PORT=80"],
        exposedPorts: ["80/tcp"],
      }),
    };
    for (const [name, archive] of Object.entries(images)) {
      const file = join(dir, `${name.replace("/", "-")}.tar`);
      writeFileSync(file, archive);
      registry.put(`docker-archive:${file}`, `${name}:latest`);
    }
    writeFileSync(configFile, JSON.stringify({ "registry-mirrors": [`http://${registry.address}`] }));
    for (const { name } of lab.nodes) {
      const signal = lab.exec(name, ["sh", "-c", `kill -HUP $(cat ${join(lab.dir, name, "creeld.pid")})`]);
      assert.equal(signal.code, 0, signal.stderr);
    }
  });

  /** The block's commands with the lab's addresses, paths and tokens. */
  function here({ node, commands }: Block): string {
    const { lab } = fixture;
    const token = lab.exec("node1", [
      "docker",
      "-H",
      `unix://${lab.socket("node1")}`,
      "swarm",
      "join-token",
      "-q",
      "manager",
    ]);
    return commands
      .replace(/192\.168\.1\.1([123])/g, (_, number: string) => lab.node(`node${number}`).address)
      .replace("/run/creel/creel.sock", lab.socket(node))
      .replace("/run/creel/engine.pid", join(lab.execRoot(node), "engine.pid"))
      .replaceAll("/var/lib/creel", join(lab.dir, node, "data"))
      .replace("SWMTKN-1-...", token.stdout.trim());
  }

  /** Runs a block on a node. `home` holds the working directory and the client's configuration of each node. */
  function type(block: Block, node = block.node, home = dir): string {
    const folder = join(home, node);
    mkdirSync(folder, { recursive: true });
    const env = [
      `DOCKER_CONFIG=${folder}/.docker`,
      `PATH=${root}/bin:${process.env.PATH}`,
      "DOCKER_CLI_HINTS=false",
    ];
    const script = `cd ${folder} && ${"set -eo pipefail\n"}${here({ ...block, node })}`;
    const { code, stdout, stderr } = fixture.lab.exec(node, ["env", ...env, "bash", "-c", script]);
    assert.equal(code, 0, `docs/${block.page}:${block.line}: exit ${code}\n${stdout}${stderr}`);
    return stdout;
  }

  function typePage(page: string, node?: string, home?: string): void {
    const blocks = commandsOf(page);
    assert.notEqual(blocks.length, 0);
    for (const block of blocks) type(block, node, home);
  }

  async function newCluster(): Promise<void> {
    await leaveCluster(fixture.lab);
    await createCluster(fixture.lab, { node2: "manager", node3: "manager" });
  }

  // All pages assume the context that getting-started/install.md creates.
  before(() => {
    for (const { name } of fixture.lab.nodes) {
      const env = { ...process.env, DOCKER_CONFIG: join(dir, name, ".docker") };
      const host = `host=unix://${fixture.lab.socket(name)}`;
      for (const args of [
        ["create", "creel", "--docker", host],
        ["use", "creel"],
      ]) {
        const { code, stderr } = program("docker", ["context", ...args], { env });
        assert.equal(code, 0, stderr);
      }
    }
  });

  describe("on new nodes", () => {
    beforeEach(() => leaveCluster(fixture.lab));

    it("getting-started/install.md: all commands succeed", () => {
      for (const { name } of fixture.lab.nodes)
        typePage("getting-started/install.md", name, join(dir, "install"));
    });

    for (const page of STANDALONE_PAGES) it(`${page}: all commands succeed`, () => typePage(page));
  });

  describe("in a cluster", () => {
    before(newCluster);
    // cluster/security.md starts a rotation and does not wait for it.
    afterEach(() =>
      until("no rotation of the root CA", async () => {
        const swarm = await fixture.lab.rest("node1").get<{ RootRotationInProgress: boolean }>("/swarm");
        return !swarm.RootRotationInProgress;
      }),
    );

    for (const page of CLUSTER_PAGES) it(`${page}: all commands succeed`, () => typePage(page));

    it("getting-started/daily-loop.md: serves the edited source, and promotes the tested image", () => {
      const page = "getting-started/daily-loop.md";
      // Its creel.yaml and its override file must not apply to the other pages.
      const inProject = (block: Block): string =>
        type({ ...block, commands: `mkdir -p hello && cd hello\n${block.commands}` });
      const run = (commands: string): string => inProject({ page, line: 0, node: "node1", commands });
      const imageOf = (service: string): string =>
        run(`creel service inspect --format '{{.Spec.TaskTemplate.ContainerSpec.Image}}' ${service}`);
      symlinkSync(join(dockerPlugins(), "cli-plugins"), join(dir, "node1/.docker/cli-plugins"));
      run("creel context create prod --docker host=unix:///run/creel/creel.sock");
      const blocks = commandsOf(page);
      const [, developed, , deployed] = blocks.slice(0, -1).map(inProject);
      assert.match(developed!, /^Hello, world$/m);
      assert.match(deployed!, /^Hello, world$/m);
      const digest = /sha256:\w+/.exec(imageOf("hello-staging_web"))![0];
      assert.match(imageOf("hello_web"), new RegExp(digest));
      inProject(blocks.at(-1)!);
    });
  });

  it("data/backups.md: restores the services after the loss of all managers", async () => {
    await newCluster();
    const run = (commands: string, node = "node1") =>
      type({ page: "data/backups.md", line: 0, node, commands });
    const [backup, restore, ...more] = commandsOf("data/backups.md");
    assert.deepEqual(more, []);
    run("docker service create -d --name kept --replicas 2 traefik/whoami");
    const services = run("docker service ls -q | sort");
    type(backup!);
    assert.equal(run("docker service ls -q | sort"), services);
    for (const { name } of [...fixture.lab.nodes].reverse()) run("docker swarm leave --force", name);
    type(restore!);
    assert.equal(run("docker service ls -q | sort"), services);
    run("docker service update -d --force kept");
  });
});
