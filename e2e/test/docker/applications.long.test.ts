import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "node:tls";
import { parse, stringify } from "yaml";
import type { Site } from "../../acceptance/application.ts";
import { board } from "../../acceptance/apps/board.ts";
import { wordpress } from "../../acceptance/apps/wordpress.ts";
import { nginxImage } from "../../acceptance/images/nginx.ts";
import { lostWrites } from "../../acceptance/invariants.ts";
import { Timeline } from "../../acceptance/timeline.ts";
import { Visitor } from "../../acceptance/visitor.ts";
import { PRODUCTION, World } from "../../acceptance/world.ts";
import { program } from "../../src/clients/cli.ts";
import { note } from "../../src/faults/faults.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { NodeDockerd } from "../../src/servers/dockerd.ts";
import { until } from "../../src/wait.ts";

/** Writes the configuration and certificate of an nginx in front of the application, and returns its service. */
function ownProxy(dir: string, host: string, upstream: string) {
  mkdirSync(dir, { recursive: true });
  const names = ["-subj", `/CN=${host}`, "-addext", `subjectAltName=DNS:${host}`];
  program("openssl", [
    "req",
    "-x509",
    "-nodes",
    "-days",
    "80",
    ...names,
    "-keyout",
    `${dir}/site.key`,
    "-out",
    `${dir}/site.crt`,
  ]);
  writeFileSync(
    `${dir}/default.conf`,
    `server { listen 443 ssl; ssl_certificate conf.d/site.crt; ssl_certificate_key conf.d/site.key; resolver 127.0.0.11 valid=1s;
    location / { set $to ${upstream}; proxy_pass http://$to; proxy_set_header Host $host; proxy_set_header X-Forwarded-Proto https; } }`,
  );
  return {
    image: "nginx:stable",
    restart: "always",
    volumes: [`${dir}:/etc/nginx/conf.d:ro`],
    ports: [{ target: 443, published: 443, mode: "host" }],
  };
}

/** Kills the command after each of its milestones, and repeats it. */
async function interrupted(world: World, args: string[], milestones: RegExp[]): Promise<void> {
  for (const killAt of milestones) {
    let result = await world.creel(args, { killAt });
    // The killed command's request may start the migration while this one is still planning it.
    if (/is being migrated from or to Docker/.test(result.stderr))
      result = await world.creel(args, { killAt });
    assert.notEqual(result.code, 1, result.stdout + result.stderr);
  }
  note(await world.ok(args));
}

/** Migrates the application from Docker to Creel and back while visitors write. */
async function thereAndBack(
  world: World,
  proxyDir: string,
  exec: Site["exec"],
  onCreel = async () => {},
): Promise<void> {
  const { app, production, audience } = world;
  const assertAllWrites = async (site: Site) => {
    await world.served();
    const writes = [...audience.ledger];
    for (const [volume, tokens] of Object.entries(await app.read(site)))
      assert.deepEqual(lostWrites(writes, volume, tokens, []), []);
    note(`${writes.length} writes, none lost`);
  };
  await until("Docker serves the site", () => production.visitor().request("/"), world.deadlineMs, 2_000);
  await app.setUp?.(production);
  for (let i = 0; i < 2; i++) audience.add(new Visitor(production.origin, production.address));
  await world.served();
  note(await world.ok(["plan", "up", PRODUCTION, "--from-docker"]));
  await interrupted(
    world,
    ["up", PRODUCTION, "--from-docker"],
    [/disk space/, /Copied image/, /Copied volume/, /Stopping Docker/, /: ready$/m],
  );
  await assertAllWrites(production);
  const socket = connect({
    host: production.address(),
    port: 443,
    servername: `${app.name}.internal`,
    rejectUnauthorized: false,
  });
  await once(socket, "secureConnect");
  assert.equal(
    socket.getPeerCertificate().fingerprint,
    new X509Certificate(readFileSync(`${proxyDir}/site.crt`)).fingerprint,
  );
  socket.destroy();
  await onCreel();
  await interrupted(world, ["down", PRODUCTION, "--to-docker"], [/Copied volume/, /former content/]);
  await assertAllWrites({ ...production, exec });
}

for (const [app, nodes] of [
  [board, 1],
  [wordpress, 2],
] as const)
  describe(`${app.name} behind its own proxy migrates from Docker and back`, function () {
    this.timeout(3_600_000);
    const fixture = useLab({ nodes, managers: 1 });
    const HOST = `${app.name}.internal`;
    const env = { ...app.variables("production"), HOST };
    let world: World;
    let server: string;
    before(() => {
      world = new World(fixture.lab, { app, busyMachine: true }, new Timeline());
      server = join(fixture.lab.dir, "server", app.name);
    });
    afterEach(async () => {
      await world.audience.stop();
      world.timeline.remove();
    });

    if (app === board)
      it("as a Compose project with an image that was built on the server", async () => {
        const dockerd = await new NodeDockerd(fixture.lab, "node1", env).start(
          ...(await app.images()),
          await nginxImage(),
        );
        cpSync((await world.checkOut()).dir, server, { recursive: true });
        const proxy = ownProxy(`${server}-proxy`, HOST, "web:3000");
        writeFileSync(join(server, "compose.override.yaml"), stringify({ services: { proxy } }));
        const compose = (...args: string[]) => dockerd.ok("compose", "--project-directory", server, ...args);
        await compose("up", "-d");
        await thereAndBack(world, `${server}-proxy`, (...args) => compose("exec", ...args));
      });
    else
      it("as a stack on two Swarm nodes, with an external secret, a node label and an anonymous volume", async () => {
        const { lab } = fixture;
        const images = await app.images();
        const [first, second] = await Promise.all([
          new NodeDockerd(lab, "node1", env).start(...images.slice(0, 2)),
          new NodeDockerd(lab, "node2").start(...images.slice(2)),
        ]);
        const address = `${lab.node("node1").address}:2477`;
        await first.ok(
          "swarm",
          "init",
          `--listen-addr=${address}`,
          `--advertise-addr=${address}`,
          "--data-path-port=4889",
          "--default-addr-pool=10.77.0.0/16",
          "--dispatcher-heartbeat=60s",
        );
        await second.ok(
          "swarm",
          "join",
          "--listen-addr=0.0.0.0:2477",
          "--token",
          await first.ok("swarm", "join-token", "-q", "worker"),
          address,
        );
        await first.ok("node", "update", "--label-add=disk=ssd", "node2");
        await first.cli.run(["secret", "create", "login_key", "-"], { input: "only Swarm knows this" });

        const checkout = await world.checkOut();
        const file = parse(readFileSync(join(checkout.dir, "compose.yaml"), "utf8"));
        // the kernel may lack IPVS, which Swarm's virtual addresses need
        const on = (constraint: string) => ({
          endpoint_mode: "dnsrr",
          placement: { constraints: [constraint] },
        });
        Object.assign(file.services.db, { volumes: ["/var/lib/mysql"], deploy: on("node.labels.disk==ssd") });
        Object.assign(file.services.wordpress, { depends_on: ["db"], deploy: on("node.hostname==node1") });
        file.services.nginx.deploy = on("node.hostname==node1");
        file.secrets.login_key = { external: true };
        checkout.write("compose.yaml", stringify(file));
        cpSync(checkout.dir, server, { recursive: true });
        file.services.proxy = {
          ...ownProxy(`${server}-proxy`, HOST, "nginx"),
          deploy: { ...on("node.hostname==node1"), mode: "global" },
        };
        writeFileSync(join(server, "compose.yaml"), stringify(file));
        await first.ok(
          "stack",
          "deploy",
          "--resolve-image=never",
          "-c",
          join(server, "compose.yaml"),
          app.name,
        );
        const exec = async (service: string, ...command: string[]) =>
          first.ok("exec", await first.ok("ps", "-qf", `name=wordpress_${service}`), ...command);
        await thereAndBack(world, `${server}-proxy`, exec, async () => {
          assert.equal(
            await world.production.exec("wordpress", "cat", "/run/secrets/login_key"),
            "only Swarm knows this",
          );
          assert.equal((await first.ok("ps", "-q")) + (await second.ok("ps", "-q")), "");
        });
      });
  });
