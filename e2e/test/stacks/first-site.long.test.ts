import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { parseEnv } from "node:util";
import { buildImage } from "../../../tools/src/image.ts";
import { DEVELOPMENT_PROJECTS, developmentImages, edit } from "../../src/apps/development-projects.ts";
import { redisFiles } from "../../src/apps/storefront.ts";
import { CiRunner } from "../../src/clients/ci-runner.ts";
import { creel } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { USERS_PORT } from "../../src/clients/users.ts";
import { busyboxFiles } from "../../src/images/images.ts";
import { setResolvConf } from "../../src/lab/dns.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { type Pebble, startPebble } from "../../src/sites/pebble.ts";
import { ask } from "../../src/sites/sites.ts";
import { eventually, until } from "../../src/wait.ts";

function isOpen(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host, port, timeout: 5_000 }, () => resolve(Boolean(socket.destroy())));
    socket.on("error", () => resolve(false)).on("timeout", () => resolve(!socket.destroy()));
  });
}

describe("a development project that follows creel init", function () {
  this.timeout(1_800_000);
  // node2 is outside the cluster: it runs the DNS, the CA and the registry
  const fixture = useLab({ nodes: 2, join: false, flags: ["--insecure-registry", "10.213.0.0/16"] });
  let pebble: Pebble;
  let registry: TestRegistry;

  before(async () => {
    const { lab } = fixture;
    const [server, outside] = [lab.node("node1").address, lab.node("node2").address];
    takeOffline(lab);
    const dns = lab.exec("node2", [
      ...[
        "dnsmasq",
        "--conf-file=/dev/null",
        "--no-resolv",
        "--no-hosts",
        "--user=root",
        "--bind-interfaces",
      ],
      ...[
        `--listen-address=${outside}`,
        `--pid-file=${join(lab.dir, "dnsmasq.pid")}`,
        `--address=/example.org/${server}`,
      ],
    ]);
    assert.equal(dns.code, 0, dns.stderr);
    for (const { name } of lab.nodes) setResolvConf(lab, name, `nameserver ${outside}\n`);
    pebble = await startPebble(lab);
    registry = await TestRegistry.start(lab, { node: "node2", users: { me: "password" } });
    const cmd = ["redis-server", "--protected-mode", "no", "--save", ""];
    const file = join(lab.dir, "redis.tar");
    writeFileSync(
      file,
      await buildImage({ tag: "redis:7", files: [...busyboxFiles(), ...redisFiles()], cmd }),
    );
    registry.put(`docker-archive:${file}`, "redis:7");
    await creel(lab).ok("swarm", "init", "--advertise-addr", server);
    await creel(lab).ok("swarm", "update", "--acme-email", "admin@example.org", ...pebble.options);
    for (const image of await developmentImages()) await lab.rest("node1").post("/images/load", image);
  });

  for (const [i, { name, source, ports, create }] of DEVELOPMENT_PROJECTS.entries())
    it(`has only a trusted site open, which runs the second commit with a new variable: ${name}`, async () => {
      const { lab } = fixture;
      const { address } = lab.node("node1");
      const [host, ci] = [`${name}.example.org`, i % 2 === 0 ? "github" : "gitlab"] as const;
      const project = new Project(lab, name).write({ ".gitignore": ".env\nsecrets\n" });
      create(project, `${registry.address}/redis:7`);
      const runner = new CiRunner(ci, lab, project.dir);
      runner.commit("Develop");
      const serves = (version: string, greeting: string) =>
        eventually(
          `${host} serves ${version}`,
          async () => {
            const { status, body } = await ask(address, `https://${host}/about`, { ca: pebble.root });
            assert.equal(status, 200, body);
            assert.partialDeepStrictEqual(JSON.parse(body), { version, greeting });
          },
          180_000,
        );

      const told = await project.ok("init", "--yes", "--hostname", host, "--ci", ci);
      const printed = (pattern: RegExp) => pattern.exec(told)?.[1] ?? assert.fail(told);
      const setCommand = printed(/^ +(creel env set .*) \w+$/m);
      const local = parseEnv(readFileSync(join(project.dir, ".env"), "utf8"));
      for (const variable of printed(/Store the values of (.*) in the cluster/).split(", "))
        await runner.asAdmin(`echo '${local[variable] ?? "secret"}' | ${setCommand} ${variable}`);
      await runner.asAdmin(`creel login -u me -p password ${registry.address}`);
      runner.commit("Deploy with Creel");
      const report = await runner.asAdmin(`${printed(/^ +(creel up .*)$/m)} 2>&1`);
      assert.match(report, new RegExp(`^https://${host}$`, "m"));
      assert.doesNotMatch(report, /Published ports|no service uses/);
      await serves("v1", "bonjour");

      await runner.addDeployers(told);
      await until("the users' port", () => isOpen(address, USERS_PORT), 60_000);
      edit(project, source, '"v1"', '"v2"');
      edit(project, source, "GREETING", "PAYMENT_KEY");
      await runner.asAdmin(`echo live | ${setCommand} PAYMENT_KEY`);
      const second = runner.commit("Take payments");
      // CI has neither the untracked files nor the registry login
      execFileSync("git", ["clean", "-qfdx"], { cwd: project.dir });
      await runner.asAdmin(`creel logout ${registry.address}`);
      await runner.run("deploy");
      await serves("v2", "live");
      const history = await project.ok("stack", "history", "-e", "production", "--format={{.Commit}}");
      assert.equal(history.split("\n")[0], second);

      for (const port of ports) assert.equal(await isOpen(address, port), false, `port ${port} is open`);
      assert.equal(await project.ok("service", "ls", "--format={{.Ports}}"), "");
      await project.ok("down", "-e", "production", "--volumes", "--yes");
    });
});
