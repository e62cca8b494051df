import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { eventually, until } from "../../src/wait.ts";

type Task = { CreatedAt: string; NodeID: string; Status: { State: string } };

const IDLE = "image: busybox, command: sleep 1000, stop_signal: SIGKILL";
const SERVER =
  "image: busybox, stop_signal: SIGKILL, command: [sh, -c, 'hostname > /tmp/index.html; exec busybox httpd -f -h /tmp']";
const on = (node: string) =>
  `deploy: {update_config: {monitor: 100ms}, placement: {constraints: [node.hostname == ${node}]}}`;

describe("the rarer keys of compose files", () => {
  const fixture = useLab({ nodes: 3 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });
  const project = (name: string, files: Record<string, string> = {}) =>
    new Project(fixture.lab, name).write(files);

  it("pre_start runs in order before each new version, and a failure leaves the old one", async () => {
    const file = (version: number, last = "echo two $$(id -u) $$WHO >> log") => ({
      Dockerfile: `FROM busybox\nRUN echo ${version} > /version\n`,
      "compose.yaml": `services:
  db: {${SERVER}, hostname: the-db, healthcheck: {test: "wget -qO- localhost", interval: 200ms, retries: 50}}
  app:
    build: .
    command: sleep 1000
    stop_signal: SIGKILL
    user: "1000"
    cap_drop: [ALL]
    environment: {WHO: app}
    working_dir: /data
    volumes: [/data]
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 100ms}}
    pre_start:
      - {image: busybox, command: [sh, -c, "chown 1000 . && echo one $$(wget -qO- db) $$WHO >> log && chown 1000 log"]}
      ${last && `- {command: [sh, -c, "${last}"], environment: {WHO: hook}}`}`,
    });
    const hooks = project("hooks", file(1));
    const log = () => hooks.sh("app", "cat /version log");
    const run = "\none the-db app\ntwo 1000 hook";
    await hooks.ok("up", "-q");
    assert.equal(await log(), `1${run}`);
    assert.match(await hooks.ok("up", "-q"), /^Nothing to change/);
    assert.match(
      await hooks.write(file(2)).ok("up", "-q", "app"),
      /hooks_app-pre-start-1 .*: runs before hooks_app/,
    );
    assert.equal(await log(), `2${run}${run}`);
    assert.match(
      await hooks.write(file(3, "echo no schema; exit 5")).fails("up", "-q"),
      /compose\.yaml:3: service hooks_app-pre-start-2 failed on node\d: exit 5\n[\s\S]*no schema[\s\S]*Not deployed: hooks_app/,
    );
    const kept = "\nNothing was changed, because the running stack relies on this setting";
    for (const [right, wrong, error] of [
      ["{image: busybox, command", "{image: busybox, comand", "did you mean command\\? .*"],
      ["service_healthy", "service_helthy", "did you mean service_healthy\\? .*"],
      ["hostname: the-db", "hostname: the-db, depends_on: [app]", "db in turn depends on app"],
    ]) {
      const files = file(3);
      hooks.write({ ...files, "compose.yaml": files["compose.yaml"].replace(right!, wrong!) });
      assert.match(await hooks.fails("up", "-q"), new RegExp(`compose\\.yaml:\\d+:.*${error}${kept}`));
    }
    assert.match(await log(), /^2\n/);
    assert.match(await hooks.write(file(2, "")).ok("up", "-q"), /Removing service hooks_app-pre-start-2/);
    await hooks.ok("down", "-v", "--force");
  });

  it("interfaces have the names and addresses that the file gives, also after a move to another node", async () => {
    const file = (node: string) => ({
      "compose.yaml": `services:
  fixed:
    {${SERVER}, hostname: fixed, container_name: the-fixed, ${on(node)}, mac_address: "06:00:AA:00:00:01", ports: ["8090:80"],
     networks: {a: , lan: {priority: 5, interface_name: lan0, link_local_ips: [169.254.7.7], ipv6_address: "fd00:78::2"}}}
  client: {${IDLE}, ${on("node1")}, networks: [lan]}
networks:
  a:
  lan: {enable_ipv6: true, ipam: {config: [{subnet: 10.78.0.0/24}, {subnet: "fd00:78::/64"}]}}`,
    });
    const named = project("named", file("node2"));
    const answers = () =>
      eventually("it answers", async () => {
        const script =
          "for name in fixed tasks.fixed [fd00:78::2]; do busybox timeout 2 wget -qO- http://$name; done; busybox ip neigh";
        assert.match(await named.sh("client", script), /^fixed\nfixed\nfixed\n[\s\S]*06:00:aa:00:00:01/);
        assert.equal(await (await fetch(`http://${fixture.lab.nodes[0]!.address}:8090/`)).text(), "fixed\n");
      });
    assert.doesNotMatch(await named.ok("up", "-q"), /ignored|was not assigned/);
    assert.match(
      await named.sh("fixed", "busybox ip addr show lan0"),
      /06:00:aa:00:00:01[\s\S]*169\.254\.7\.7\/16/,
    );
    await answers();
    for (const node of ["node3", "node1"]) {
      await named.write(file(node)).ok("up", "-q");
      await answers();
    }
    await named.ok("service", "update", "-q", "--constraint-rm", "node.hostname == node1", "named_fixed");
    await named.ok("node", "update", "--availability", "drain", "node1");
    const moved = await until("it has moved", async () => {
      const tasks = await fixture.lab.rest("node1").get<Task[]>(`/tasks?filters={"service":["named_fixed"]}`);
      const [last, before] = tasks.sort((a, b) => b.CreatedAt.localeCompare(a.CreatedAt));
      return last!.NodeID !== before!.NodeID && last!.Status.State === "running" && before;
    });
    assert.equal(moved.Status.State, "shutdown", "two tasks have the address");
    await named.ok("node", "update", "--availability", "active", "node1");
    await answers();
    assert.match(
      await named.fails("service", "scale", "named_fixed=2"),
      /only one task can have the MAC address/,
    );
    assert.doesNotMatch(
      await named.ok("stack", "run", "fixed", "cat", "/sys/class/net/lan0/address"),
      /06:00:aa/,
    );

    const beside = project("beside", {
      "compose.yaml": `services:\n  side: {${IDLE}, network_mode: "container:the-fixed"}\n  lost: {${IDLE}, pid: "container:nobody"}`,
    });
    assert.match(
      await beside.ok("up", "-q"),
      /\ncompose\.yaml:3: services\.lost\.pid is ignored, .*: no services have the name/,
    );
    assert.equal(await beside.sh("side", "wget -qO- 127.0.0.1"), "fixed");
    await named.ok("down");
    assert.match(await beside.fails("up", "-q"), /no services have .* the-fixed\nNothing was changed/);
    await beside.ok("down");
  });

  it("use_api_socket reaches the task's node, and a disk is limited where it exists", async () => {
    const image = join(fixture.lab.dir, "disk");
    writeFileSync(image, Buffer.alloc(1 << 20));
    const disk = execFileSync("losetup", ["--find", "--show", image], { encoding: "utf8" }).trim();
    const config = join(fixture.lab.dir, "projects/.docker");
    try {
      const limits = `{device_write_bps: [{path: ${disk}, rate: 2mb}, {path: /dev/of-the-laptop, rate: 1}]}`;
      const tools = project("tools", {
        "compose.yaml": `services: {tool: {${IDLE}, ${on("node2")}, use_api_socket: true, blkio_config: ${limits}}}`,
      });
      assert.match(
        await tools.ok("up", "-q"),
        /Ignoring options that give access to the nodes \(tools_tool: use_api_socket\)/,
      );
      const number = readFileSync(`/sys/block/${basename(disk)}/dev`, "utf8").trim();
      assert.match(
        await tools.sh(
          "tool",
          "cd /sys/fs/cgroup; cat blkio/blkio.throttle.write_bps_device 2>/dev/null || cat io.max",
        ),
        new RegExp(`^${number} .*${2 << 20}\\b.*$`),
      );

      const auths = { "registry.example": { auth: btoa("me:secret") } };
      mkdirSync(config, { recursive: true });
      writeFileSync(join(config, "config.json"), JSON.stringify({ auths }));
      await tools.ok("swarm", "update", "--host-access=true");
      await tools.ok("up", "-q", "--with-registry-auth");
      assert.deepEqual(JSON.parse(await tools.sh("tool", "cat $DOCKER_CONFIG/config.json")), { auths });
      const inode = execFileSync("stat", ["-c", "%i socket", fixture.lab.socket("node2")], {
        encoding: "utf8",
      });
      assert.equal(await tools.sh("tool", "stat -c '%i %F' /var/run/docker.sock"), inode.trim());
      await tools.ok("down");
    } finally {
      rmSync(config, { recursive: true, force: true });
      execFileSync("losetup", ["--detach", disk]);
    }
  });

  it("builds with a folder, an image and another service as further contexts", async () => {
    const contexts = "{shared: ../shared, tools: 'docker-image://busybox', base: 'service:base'}";
    const built = project("built", {
      "../shared/text": "first",
      "../shared/private": "no",
      "../shared/.dockerignore": "private",
      "base/Dockerfile": "FROM busybox\nRUN echo base > /base\n",
      Dockerfile: "FROM base\nCOPY --from=shared . /shared\nCOPY --from=tools /bin/sh /shell\n",
      "compose.yaml": `services:
  app: {build: {additional_contexts: ${contexts}}, command: sleep 1000, stop_signal: SIGKILL, ${on("node3")}}
  base: {build: base, scale: 0}`,
    });
    await built.ok("up");
    assert.equal(await built.sh("app", "cat /base /shared/*; test -e /shell"), "base\nfirst");
    assert.match(await built.ok("up", "-q"), /^Nothing to change/);
    await built.write({ Dockerfile: "FROM base\nCOPY --from=shared . /shared\n" }).ok("up", "-q");
    // this manager's cache has neither build
    built.node = "node2";
    assert.match(await built.ok("up", "-q"), /^Nothing to change/);
    await built.write({ "base/Dockerfile": "FROM busybox\nRUN echo new > /base\n" }).ok("up", "-q");
    assert.equal(await built.sh("app", "cat /base"), "new");
    await built.write({ "../shared/text": "second" }).ok("up", "-q", "app");
    assert.equal(await built.sh("app", "cat /shared/*"), "second");
    await built.ok("down");

    built.write({ "compose.yaml": "services: {app: {build: {additional_contexts: [base=service:app]}}}" });
    assert.match(
      await built.fails("up"),
      /compose\.yaml:1: services\.app\.build: service:app is a circular build dependency/,
    );
    built.write({ "compose.yaml": "services: {app: {build: {context: base, privileged: true}}}" });
    assert.match(await built.fails("up"), /security\.insecure is not allowed: .*--allow-insecure-builds/);
    assert.match(
      await built.fails("build", "--build-context", "shared=nowhere", "."),
      /nowhere is not a directory/,
    );
  });
});
