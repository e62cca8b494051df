import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Cli } from "../src/clients/cli.ts";
import { newestDocker } from "../src/clients/clients.ts";
import { buildkitImage } from "../src/conformance/buildkit-suite.ts";
import { TestBuilds } from "../src/images/builds.ts";
import { useLab } from "../src/lab/fixture.ts";
import { TestRegistry } from "../src/servers/registry.ts";
import { until } from "../src/wait.ts";

const COMPOSE_FILE = `
services:
  app:
    image: busybox
    init: true
    command: ["sleep", "1000"]
    ports: ["8080:80"]
    networks: {back: {interface_name: back0}}
    volumes: [{type: image, source: busybox, target: /tools, image: {subpath: etc}}]
networks: {back: {}}
`;

/** A policy that allows everything except images, which must satisfy `rule`. */
const policy = (rule: string) => `package docker
default allow := false
allow if not input.image
allow if ${rule}
decision := {"allow": allow, "deny_msg": ["not one of ours"]}
`;

describe("the newest docker, buildx and compose", function () {
  // they come from conda-forge
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 1 });
  let builds: TestBuilds;
  let cli: Cli;

  before(async () => {
    const { lab } = fixture;
    builds = await TestBuilds.create(lab, {
      ...newestDocker(join(lab.dir, "docker")),
      BUILDKIT_PROGRESS: "plain",
    });
    builds.serve(lab);
    cli = builds.cli;
  });

  it("update and roll back a service, and read its tasks after their network is gone", async () => {
    await cli.ok("network", "create", "-d", "overlay", "net");
    const options = [
      "--no-resolve-image",
      "--init",
      "--network",
      "net",
      "-p",
      "8000:80",
      "--update-monitor",
      "1s",
    ];
    await cli.ok("service", "create", "-q", "--name", "web", ...options, "busybox", "sleep", "1000");
    await cli.ok("network", "inspect", "--verbose", "net", "ingress", "host", "bridge");
    await cli.ok("service", "update", "-q", "--env-add", "A=1", "web");
    await cli.ok("service", "rollback", "-q", "web");
    await cli.ok("service", "update", "-q", "--network-rm", "net", "web");
    await until("the network is removed", async () => (await cli.run(["network", "rm", "net"])).code === 0);
    assert.match(await cli.ok("service", "ps", "web"), /Running[\s\S]*Shutdown/);
    for (const command of [
      "info",
      "node inspect self",
      "service inspect web",
      "system df -v",
      "ps -a",
      "images",
    ])
      await cli.ok(...command.split(" "));
    await cli.ok("service", "rm", "web");
  });

  it("negotiate API 1.53, and get its fields", async () => {
    assert.equal(await cli.ok("version", "-f", "{{.Client.APIVersion}}"), "1.53");
    await cli.ok("network", "create", "-d", "overlay", "--subnet", "10.77.0.0/24", "counted");
    const limits = ["--limit-memory", "64m", "--memory-swap", "16777216", "--memory-swappiness", "10"];
    const options = ["--no-resolve-image", "--init", "--network", "counted", "--update-monitor", "1s"];
    await cli.ok(
      "service",
      "create",
      "-q",
      "--name",
      "swap",
      ...options,
      ...limits,
      "busybox",
      "sleep",
      "1000",
    );
    const container = () => cli.ok("ps", "-q", "-f", "name=swap");
    const first = await container();
    const swap = async () =>
      Number(await cli.ok("inspect", "-f", "{{.HostConfig.MemorySwap}}", await container()));
    assert.equal(await swap(), 80 << 20);
    await cli.ok("service", "update", "-q", "--label-add", "a=b", "swap");
    assert.equal(await container(), first);
    const subnets = await cli.ok("network", "inspect", "-f", "{{json .Status.IPAM.Subnets}}", "counted");
    const { IPsInUse, DynamicIPsAvailable } = JSON.parse(subnets)["10.77.0.0/24"];
    // the network, its gateway and its broadcast address, the service, and the task
    assert.ok(IPsInUse >= 5 && IPsInUse + DynamicIPsAvailable === 256, subnets);
    await cli.ok("service", "update", "-q", "--limit-memory", "128m", "swap");
    assert.equal(await swap(), 144 << 20);
    assert.match(await cli.ok("system", "df"), /Images +[1-9]\d* +1 +[1-9].*\nContainers +[1-9]/);
    assert.match(await cli.ok("system", "df", "-v"), /busybox +latest[\s\S]*swap\.1/);
    assert.match(await cli.ok("stats", "--no-stream", await container()), /\/ 128MiB/);
    assert.match(await cli.ok("events", "--since", "1", "--until", "0s"), /container start .*name=swap\.1/);
    await cli.ok("service", "rm", "swap");
  });

  it("compose names interfaces and mounts images", async () => {
    builds.write("compose.yaml", COMPOSE_FILE);
    const compose = (...args: string[]) =>
      cli.ok("compose", "-f", join(builds.context, "compose.yaml"), ...args);
    await compose("up", "-d");
    const id = await compose("ps", "-q");
    assert.match(
      await compose("exec", "-T", "app", "sh", "-c", "ls /tools /sys/class/net"),
      /back0[\s\S]*passwd/,
    );
    await compose("stop");
    await compose("up", "-d");
    assert.equal(await compose("ps", "-q"), id, "it is not created again");
    await compose("down");
  });

  it("build from an archive, a git repository and a URL, for which buildx opens a policy session", async () => {
    builds.write("remote/Dockerfile", "FROM busybox\nCOPY Dockerfile /docs/page\n");
    const archive = join(builds.context, "remote.tar.gz");
    execFileSync("tar", ["-czf", archive, "-C", join(builds.context, "remote"), "."]);
    for (const context of ["-", "git://127.0.0.1/project#main", "http://127.0.0.1:8099/remote.tar.gz"]) {
      const { code, stdout, stderr } = await cli.run(["build", "-q", context], {
        input: readFileSync(archive),
      });
      assert.equal(code, 0, stderr);
      assert.match(await builds.prints(stdout.trim(), "cat /docs/page"), /^(text|FROM)/);
    }
  });

  it("a policy beside the Dockerfile decides about the sources", async () => {
    builds.write("ruled/Dockerfile", "FROM busybox\nADD git://127.0.0.1/project#main /project\n");
    const build = (rules: string) => {
      builds.write("ruled/Dockerfile.rego", rules);
      return cli.run(["build", join(builds.context, "ruled")]);
    };
    const allowed = await build(policy('input.image.repo == "busybox"'));
    assert.equal(allowed.code, 0, allowed.stderr);
    for (const [rules, message] of [
      [policy('input.image.repo == "alpine"'), /busybox:latest" not allowed by policy: not one of ours/],
      [policy("input.image").replace("not input.image", "input.local"), /"git:.*project#main" not allowed/],
      [policy('input.image.labels.a == "b"'), /needs more than the name.*docker buildx create/],
    ] as const) {
      const { code, stderr } = await build(rules);
      assert.match(stderr, message);
      assert.equal(code, 1);
    }
  });

  it("prune the build cache down to a size", async () => {
    await builds.ok(["COPY a.txt /pruned"]);
    assert.match(await cli.ok("buildx", "prune", "-af", "--min-free-space", "1b"), /Total:\s+0B/);
    assert.match(await cli.ok("buildx", "prune", "-af", "--max-used-space", "1b"), /Total:\s+[1-9]/);
  });

  it("a BuildKit in a container builds for several platforms, with a cache in a registry", async () => {
    const { lab } = fixture;
    await TestRegistry.start(lab);
    const name = (repository: string) => `127.0.0.1:5000/${repository}`;
    await cli.ok("tag", "busybox", name("busybox"));
    await cli.ok("push", name("busybox"));
    await lab.rest("node1").post("/images/load", await buildkitImage(name("buildkit:1")));
    const random = "RUN cat /proc/sys/kernel/random/uuid >/made";
    builds.write(
      "several/Dockerfile",
      `FROM --platform=$BUILDPLATFORM ${name("busybox")} AS build\n${random}\nFROM scratch\nCOPY --from=build /made /\n`,
    );
    const platforms = ["--platform", "linux/amd64,linux/arm64"];
    const context = join(builds.context, "several");
    assert.match((await cli.fails("build", ...platforms, context)).stderr, /driver|buildx create/);
    /** Builds in a new builder, which has no cache of its own, and returns what the step made. */
    const build = async (...args: string[]) => {
      const options = [`image=${name("buildkit:1")}`, "network=host"].flatMap((each) => [
        "--driver-opt",
        each,
      ]);
      await cli.ok("buildx", "create", "--name", "real", "--bootstrap", ...options);
      const out = join(lab.dir, "out");
      rmSync(out, { recursive: true, force: true });
      try {
        await cli.ok(
          "buildx",
          "build",
          "--builder",
          "real",
          ...platforms,
          "-o",
          `type=local,dest=${out}`,
          ...args,
          context,
        );
      } finally {
        await cli.ok("buildx", "rm", "real");
      }
      return readFileSync(join(out, "linux_arm64/made"), "utf8");
    };
    const cache = `type=registry,ref=${name("cache")}`;
    const first = await build(
      "--cache-to",
      `${cache},mode=max`,
      "-o",
      `type=registry,name=${name("several")}`,
    );
    assert.equal(await build("--cache-from", cache), first);
    await cli.ok("pull", "--platform", "linux/arm64", name("several"));
    assert.equal(await cli.ok("image", "inspect", "-f", "{{.Architecture}}", name("several")), "arm64");
  });
});
