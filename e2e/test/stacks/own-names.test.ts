import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { join } from "node:path";
import { creel, docker, program } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere, withLibraries } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { everywhere } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

/** Listens on each `NAME:PORT`, and for DNS on its host name. A response has the server's host name and the client's address. */
const SCRIPTS = {
  "bin/serve": `set -e
for each; do
  # httpd takes no names, and ping prints the first result of getaddrinfo
  name=$(echo \${each%:*} | busybox sed s/HOSTNAME/$(hostname)/)
  busybox httpd -h /www -p "$(busybox ping -c1 -W1 $name | busybox awk -F'[()]' 'NR == 1 {print $2}'):\${each#*:}"
done
echo address=/probe.test/192.0.2.1 > /etc/dnsmasq.conf
echo "serving $*"
exec dnsmasq --no-daemon --user=root --group=root --no-resolv --bind-interfaces --listen-address "$(hostname -i | busybox cut -d' ' -f1)"`,
  "www/cgi-bin/index.cgi": 'echo; echo "$(hostname) $REMOTE_ADDR"',
};

const on = (node: string, replicas = 1) =>
  `image: server, stop_signal: SIGKILL, deploy: {replicas: ${replicas}, update_config: {monitor: 100ms}, placement: {constraints: [node.hostname==${node}]}}`;

const COMPOSE = `services:
  app: {${on("node2")}, container_name: the-app, hostname: box,
    command: "serve app:81 HOSTNAME:82 the-app:83 shop-app-1:84 admin:85 127.0.0.1:86",
    networks: {back: {aliases: [admin]}, default: {}, front: {}},
    ports: ["8081-8085:81-85", "8053:53/udp", {target: 82, published: 9082, mode: host}],
    labels: {creel.http.hosts: app.internal, creel.http.https: "off", creel.http.port: 82}}
  web: {${on("node1", 2)}, command: "serve \${LISTEN:-web:80}", networks: [front],
    healthcheck: {test: "wget -qO- http://web/", interval: 1s, retries: 5}}
  db: {${on("node1")}, command: "serve db:80", container_name: the-db, networks: [back]}
networks: {front: {}, back: {}}`;

describe("the names of a stack's containers", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  let shop: Project;
  const get = (from: string, address: string) =>
    until(`${from} reaches ${address}`, () =>
      docker(fixture.lab).ok("exec", from, "wget", "-qO-", `http://${address}/`),
    );
  const hostname = (name: string) => creel(fixture.lab).ok("exec", name, "hostname");

  before(async () => {
    takeOffline(fixture.lab);
    const files = Object.entries(SCRIPTS).map(([path, body]) => ({
      path,
      content: Buffer.from(`#!/bin/sh\n${body}\n`),
      mode: 0o755,
    }));
    await loadEverywhere(fixture.lab, [
      await busyboxImage("server:latest", [...files, ...withLibraries("/usr/sbin/dnsmasq")]),
    ]);
    shop = new Project(fixture.lab, "shop").write({ "compose.yaml": COMPOSE });
    await shop.ok("up", "-q");
  });

  it("can be bound by servers, which services, routes and published ports then reach [main]", async () => {
    const { lab } = fixture;
    const client = await docker(lab).ok("exec", "shop-web-1", "hostname", "-i");
    for (const address of ["app:81", "box:82", "the-app:83", "shop-app-1:84"])
      assert.equal(await get("shop-web-1", address), `box ${client}`);
    await everywhere(lab, "http://app.internal/", 200);
    for (const [from, to, ports] of [
      ["node2", "node1", [8081, 8082, 8083, 8084, 8085]],
      ["node1", "node2", [8081, 9082]],
    ] as const)
      for (const port of ports) {
        const url = `http://${lab.node(to).address}:${port}/`;
        const response = await until(
          url,
          async () => lab.exec(from, ["curl", "-sm5", url]).stdout.trim() || undefined,
        );
        assert.equal(response, `box ${lab.node(from).address}`);
      }
    const resolver = new Resolver();
    resolver.setServers([`${lab.node("node1").address}:8053`]);
    assert.deepEqual(await resolver.resolve4("probe.test"), ["192.0.2.1"]);
  });

  it("keep a server on loopback or on one network's alias from the other networks", async () => {
    assert.match(await get("the-db", "admin:85"), /^box /);
    for (const port of [85, 86]) {
      const { stderr } = await docker(fixture.lab).fails(
        "exec",
        "shop-web-1",
        "wget",
        "-qO-",
        `http://app:${port}/`,
      );
      assert.match(stderr, /refused/);
    }
  });

  it("lead each replica to itself, so an old one cannot pass a new one's health check", async () => {
    for (const name of ["shop-web-1", "shop-web-2"]) {
      const own = await hostname(name);
      assert.equal((await get(name, "web")).split(" ")[0], own);
      assert.equal((await get("shop-web-1", name)).split(" ")[0], own);
    }
    try {
      assert.match(await shop.write({ ".env": "LISTEN=web:99" }).fails("up", "-q"), /unhealthy/);
    } finally {
      shop.write({ ".env": "" });
    }
  });

  it("are still load-balanced within a service of `service create`", async () => {
    const cli = docker(fixture.lab);
    const options =
      "--replicas=2 --network=shop_front --constraint=node.hostname==node1 --stop-signal=KILL --update-monitor=1ms";
    await cli.ok(
      ...`service create -q --name=plain ${options} -p 8090:80 server serve HOSTNAME:80`.split(" "),
    );
    const [task = ""] = (await cli.ok("ps", "-q", "--filter", "name=plain")).split("\n");
    const answers = new Set<string | undefined>();
    await until(
      "both replicas answer",
      async () => answers.add((await get(task, "plain")).split(" ")[0]).size === 2,
    );
    await cli.ok("service", "rm", "plain");
  });

  it("work in commands, except those that remove containers", async () => {
    const [ours, theirs] = [creel(fixture.lab), docker(fixture.lab)];
    for (const name of ["the-app", "shop-app-1"]) {
      assert.equal(await hostname(name), "box");
      assert.equal(await shop.ok("exec", name, "hostname"), "box");
      assert.match(await ours.ok("logs", name), /serving app:81/);
    }
    assert.equal(await docker(fixture.lab, "node2").ok("exec", "the-app", "hostname"), "box");
    assert.match(await ours.ok("cp", "the-app:/etc/dnsmasq.conf", "-"), /probe\.test/);
    assert.match(await theirs.ok("cp", "the-db:/etc/dnsmasq.conf", "-"), /probe\.test/);
    assert.match(await theirs.ok("logs", "the-db"), /serving db:80/);
    assert.match((await ours.fails("exec", "shop-web-3", "true")).stderr, /No such container/);
    assert.match((await theirs.run(["rm", "-f", "the-db"])).stderr, /No such container/);
    const started = () => theirs.ok("inspect", "-f", "{{.State.StartedAt}}", "the-db");
    const before = await started();
    await ours.ok("restart", "the-db");
    assert.notEqual(await started(), before);
  });

  it("stay with the stack that had a container_name first", async () => {
    const staging = new Project(fixture.lab, "staging").write({
      "compose.yaml": `services: {app: {${on("node1")}, command: serve, container_name: the-app}}`,
    });
    await staging.ok("up", "-q");
    assert.equal(await hostname("the-app"), "box");
    assert.match((await docker(fixture.lab).fails("exec", "the-app", "true")).stderr, /No such container/);
    await staging.ok("down");
  });

  it("come with Compose's labels and no gateway bridge, and Compose leaves the containers alone", async () => {
    const cli = docker(fixture.lab);
    const format =
      '{{.Label "com.docker.compose.service"}} {{.Label "com.docker.compose.container-number"}} {{.Networks}}';
    const list = (...options: string[]) =>
      cli.ok("ps", "--filter=label=com.docker.compose.project=shop", ...options);
    assert.deepEqual((await list("--format", format)).split("\n").sort(), [
      "db 1 shop_back",
      "web 1 shop_front",
      "web 2 shop_front",
    ]);
    const [{ NetworkSettings }] = JSON.parse(await cli.ok("inspect", "the-db"));
    assert.deepEqual(Object.keys(NetworkSettings.Networks), ["shop_back"]);

    const before = await list("-q");
    const compose = [
      "--config",
      dockerPlugins(),
      "-H",
      `unix://${fixture.lab.socket("node1")}`,
      "compose",
      "-f",
      join(shop.dir, "compose.yaml"),
    ];
    for (const command of ["ps -aq", "ls -q", "stop", "down --remove-orphans"]) {
      const { code, stdout, stderr } = program("docker", [...compose, ...command.split(" ")]);
      assert.deepEqual([code, stdout.trim()], [0, ""], `${command}: ${stderr}`);
    }
    assert.equal(await list("-q"), before);
  });
});
