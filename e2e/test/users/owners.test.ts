import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { type Cli, cliWithConfig, docker } from "../../src/clients/cli.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { addUser, type TestUser } from "../../src/clients/users.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { gatewayAddress } from "../../src/inspect/gateway-address.ts";
import { LegacyPlugin } from "../../src/servers/plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";
import { dailyWork } from "./daily-work.ts";
import { randomSpecs } from "./random-specs.ts";
import { ask, IDLE, knock, QUICK, serve, useWorld, WAIT_MS } from "./world.ts";

/** Its registry is a closed port of the lab's own nodes. */
const REGISTRY = "127.0.0.1:1";

describe("what belongs to a stack", () => {
  const world = useWorld();
  const { project, write, sh } = world;
  let ci: TestUser;
  before(async () => {
    ci = await world.deployer("ci", "--stack", "shop");
  });

  const refused = async (client: Cli, args: string[], words: RegExp) => {
    const { stdout, stderr } = await client.fails(...args);
    assert.match(stdout + stderr, words);
  };
  const create = (name: string, ...more: string[]) => [
    ...["service", "create", "-d", "--stop-signal", "SIGKILL", "--name", name],
    ...more,
  ];
  const context = (dockerfile: string) => dirname(write("context/Dockerfile", dockerfile));
  const errorOf = (service: string, words: RegExp) =>
    until(
      `the error of ${service}`,
      async () =>
        words.test(await world.admin.ok("service", "ps", "--no-trunc", "--format", "{{.Error}}", service)),
      WAIT_MS,
    );

  it("lets tasks and build steps reach only the published ports of others [long]", async () => {
    const { admin, lab } = world;
    const on = (node: string) => ({ deploy: { placement: { constraints: [`node.hostname==${node}`] } } });
    const web = { ...QUICK, ...on("node1"), command: serve("blog", 80, 81), ports: ["8080:80"] };
    const [near, far] = ["node1", "node2"].map((node, i) => ({
      ...IDLE,
      ...on(node),
      ports: [`809${i}:80`],
    }));
    const [blog, shop] = [
      project("blog", { services: { web } }),
      project("shop", { services: { near, far } }),
    ];
    await Promise.all([admin.ok("up", ...blog), ci.creel.ok("up", ...shop)]);
    const plain = await admin.ok("run", "-d", "--stop-signal", "SIGKILL", "base", ...serve("plain", 80));
    await ci.creel.ok(
      "service",
      "create",
      "--stop-signal",
      "SIGKILL",
      "--constraint",
      "node.hostname==node1",
      "--name",
      "shop_bare",
      "base",
      "sleep",
      "1000",
    );
    const addressOf = (id: string, network: string) =>
      admin.ok("inspect", "--format", `{{.NetworkSettings.Networks.${network}.IPAddress}}`, id);
    const task = await admin.ok("ps", "-q", "--filter", "name=blog_web");
    const [ingress, gateway] = [await addressOf(task, "ingress"), await gatewayAddress(admin, task)];
    const published = `${lab.node("node2").address}:8080`;
    const closed = [`${ingress}:81`, `${gateway}:81`, await addressOf(plain, "bridge")];
    const script = `${closed.map((each) => `${knock(each)} &`).join(" ")} wait; echo end`;
    await Promise.all(
      ["shop_near", "shop_far", "shop_bare"].map(async (service) => {
        await until(
          "the published port",
          async () => (await sh(service, knock(published))) === "blog",
          WAIT_MS,
        );
        assert.equal(await sh(service, script), "end", service);
      }),
    );
    assert.equal(await sh("shop_far", ask(`${ingress}:80`)), "blog");
    await ci.creel.ok(
      "build",
      "-t",
      "shop_seen",
      context(`FROM base\nRUN (${ask(published)}; ${script}) > /seen\n`),
    );
    assert.equal(await admin.ok("run", "--rm", "shop_seen", "cat", "/seen"), "blog\nend");
    await Promise.all([admin.ok("down", ...blog), ci.creel.ok("down", ...shop), admin.ok("rm", "-f", plain)]);
    await ci.creel.ok("service", "rm", "shop_bare");
  });

  it("keeps a deployer from volumes with a device, also from one that a node gets later [long]", async () => {
    const { admin, lab } = world;
    const file = write("node/marker", "of the node");
    const options = ["type=none", "o=bind", `device=${dirname(file)}`];
    const given = `src=shop_host,dst=/host,ro,${options.map((each) => `volume-opt=${each}`).join(",")}`;
    await admin.ok(...create("shop_agent", "--replicas=0", "--mount", given, "base"));
    const writer = (volume: string) => [
      "--mount",
      `src=${volume},dst=/m`,
      "base",
      "sh",
      "-c",
      "echo changed > /m/marker; sleep 1000",
    ];
    await refused(
      ci.creel,
      create("shop_thief", ...writer("shop_host")),
      /the volume shop_host \(needs: creel user grant ci --volume shop_host\)/,
    );

    await ci.creel.ok(
      ...create("shop_early", "--constraint", "node.labels.late==yes", ...writer("shop_late-{{.Task.Slot}}")),
    );
    await docker(lab, "node2").ok(
      "volume",
      "create",
      ...options.flatMap((each) => ["--opt", each]),
      "shop_late-1",
    );
    await admin.ok("node", "update", "--label-add", "late=yes", "node2");
    await errorOf("shop_early", /the volume shop_late-1 has a plugin or a device on this node/);
    assert.equal(readFileSync(file, "utf8"), "of the node");

    await admin.ok("user", "grant", "ci", "--volume", "shop_host");
    await ci.creel.ok(...create("shop_allowed", "--replicas=0", ...writer("shop_host")));

    await admin.ok("volume", "create", "empty");
    await admin.ok("user", "grant", "ci", "--volume", "empty:ro");
    const files = ["granted", "own"].flatMap((dir) => [
      { path: `${dir}/` },
      { path: `${dir}/file`, content: Buffer.from(dir) },
    ]);
    await loadEverywhere(lab, [await busyboxImage("filled:latest", files)]);
    const mounts = ["--mount", "src=empty,dst=/granted,ro", "--mount", "src=shop_empty,dst=/own,ro"];
    const reader = ["--constraint", "node.hostname==node1", ...mounts, "filled"];
    await ci.creel.ok(...create("shop_reader", ...reader, "sleep", "1000"));
    await until("the reader", async () => (await sh("shop_reader", "echo runs")) === "runs", WAIT_MS);
    assert.equal(await sh("shop_reader", "cat /granted/file /own/file"), "own");
    await ci.creel.ok("service", "rm", "shop_agent", "shop_early", "shop_allowed", "shop_reader");
  });

  it("lets a deployer declare a plugin's volume as an admin has, once it is granted [long]", async () => {
    const { admin, lab, dir } = world;
    const remote = dirname(write("remote/film", "a film"));
    const rclone = await new LegacyPlugin(lab, "node1", "rclone", [
      ...["rclone", "serve", "docker", "--socket-addr=/run/docker/plugins/rclone.sock", "--no-spec"],
      ...[`--base-dir=${lab.dir}/mounts`, `--cache-dir=${lab.dir}/cache`, `--config=${lab.dir}/config`],
    ]).start();
    const stack = (mount: string, from = remote) => {
      const deploy = { ...IDLE.deploy, placement: { constraints: ["node.hostname==node1"] } };
      return project("shop", {
        services: { web: { ...IDLE, deploy, volumes: [mount] } },
        volumes: { media: { driver: "rclone", driver_opts: { remote: from } } },
      });
    };
    await refused(
      ci.creel,
      ["up", ...stack("media:/m:ro")],
      /rclone, unless an admin has made shop_media with the same options \(needs: .* --volume shop_media:ro\)/,
    );
    await admin.ok("volume", "create", "-d", "rclone", "-o", `remote=${remote}`, "shop_media");
    await admin.ok("user", "grant", "ci", "--volume", "shop_media:ro");
    await until(
      "the node's report",
      async () => (await ci.creel.run(["plan", "up", ...stack("media:/m:ro")])).code === 0,
      WAIT_MS,
    );
    await refused(
      ci.creel,
      ["up", ...stack("media:/m")],
      /the volume shop_media \(needs: .* --volume shop_media\)/,
    );
    await refused(ci.creel, ["up", ...stack("media:/m:ro", dir)], /unless an admin has made shop_media/);
    await ci.creel.ok("up", ...stack("media:/m:ro"));
    assert.equal(await ci.creel.ok("exec", "shop_web", "cat", "/m/film"), "a film");
    const byDriver = ["--replicas=0", "--mount", "src=shop_media,dst=/m,ro,volume-driver=rclone", "base"];
    await ci.creel.ok(...create("shop_named", ...byDriver));
    await ci.creel.ok("service", "rm", "shop_named");
    await admin.ok("user", "grant", "ci", "--volume", "shop_media");
    assert.match(
      await ci.creel.ok("down", "-v", "--force", ...stack("media:/m")),
      /Removing volume shop_media/,
    );
    rclone.remove();
  });

  it("tells the volumes of shop and shop_eu apart by their records, also after down [long]", async () => {
    const stack = (name: string, volume: string) =>
      project(name, {
        services: { db: { ...IDLE, volumes: [`${volume}:/data`] } },
        volumes: { [volume]: {} },
      });
    await ci.creel.ok("up", ...stack("shop", "eu_cache"));
    await refused(
      world.admin,
      ["up", ...stack("shop_eu", "cache")],
      /the volume shop_eu_cache belongs to the stack shop/,
    );
    await world.admin.ok("up", ...stack("shop_eu", "data"));
    assert.match(await ci.creel.ok("up", ...stack("shop", "eu_cache")), /Nothing to change/);
    await world.admin.ok("down", "-p", "shop_eu");
    await refused(ci.creel, ["up", ...stack("shop", "eu_data")], /the volume shop_eu_data/);
    assert.equal((await ci.call("DELETE", "/creel/volumes/shop_eu_data")).status, 403);
    assert.match(
      await ci.creel.ok("down", "-v", "--force", ...stack("shop", "eu_cache")),
      /Removing volume shop_eu_cache/,
    );
  });

  it("keeps a stack's names from a deployer on a shared network [long]", async () => {
    const { admin } = world;
    await admin.ok("network", "create", "-d", "overlay", "--label", "creel.stacks=shop", "shared");
    const networks = { shared: { external: true } };
    const db = { ...QUICK, command: serve("blog", 80), networks: ["shared"], container_name: "the-db" };
    await admin.ok("up", ...project("blog", { services: { db }, networks }));
    const twin = project("Blog", { services: { db: { ...IDLE, networks: ["shared"] } }, networks });
    await refused(admin, ["up", ...twin], /the stack blog is on the network shared too/);
    await refused(admin, ["user", "grant", "ci", "--stack", "Blog"], /differs from blog only in case/);
    const shop = (more: object) =>
      project("shop", { services: { db: { ...db, command: serve("shop", 80), ...more } }, networks });
    for (const hostname of ["db.blog.stack", "blog_db", 'db.{{"blog"}}.stack'])
      await refused(
        ci.creel,
        create("shop_x", "--network", "shared", "--hostname", hostname, "base"),
        /is a name of another stack/,
      );
    await refused(
      ci.creel,
      ["up", ...shop({ networks: { shared: { aliases: ["tasks.blog_db"] } } })],
      /the alias tasks.blog_db/,
    );
    const disguised = "{{if .Node.ID}}db.blog.stack{{else}}harmless{{end}}";
    await ci.creel.ok(
      ...create("shop_x", "--network", "shared", "--hostname", disguised, "base", "sleep", "1000"),
    );
    await errorOf("shop_x", /the host name db.blog.stack is in the domain of another stack/);
    await ci.creel.ok("up", ...shop({}));
    const side = project("side", { services: { app: { ...IDLE, network_mode: "container:the-db" } } });
    await admin.ok("up", ...side);
    assert.equal(await sh("side_app", ask("127.0.0.1")), "blog");
    await admin.ok("down", ...side);
    await Promise.all([
      admin.ok("down", "-p", "blog"),
      ci.creel.ok("down", "-p", "shop"),
      ci.creel.ok("service", "rm", "shop_x"),
    ]);
  });

  it("gives a name of an image to the stack that makes it first, or to whom it is granted [long]", async () => {
    const { admin, lab } = world;
    const base = `${REGISTRY}/blog/nginx-base:1`;
    await loadEverywhere(lab, await Promise.all([busyboxImage("nginx:1"), busyboxImage(base)]));
    const nginx = await world.deployer("nginx", "--stack", "nginx");
    const build = (name: string) => ["build", "-q", "-t", name, context("FROM base\nENV MADE=here\n")];
    await nginx.creel.ok(...create("nginx_web", "--replicas=0", "nginx:1"));
    for (const name of ["nginx:1", "nginx:2", base])
      await refused(
        nginx.creel,
        build(name),
        /may not change the image .*needs: creel user grant nginx --image/,
      );
    await nginx.creel.ok(...create("nginx_squat", "--replicas=0", "--no-resolve-image", "shop-web"));
    for (const name of ["shop-web", "shop-web:2", `${REGISTRY}/acme/shop:1`])
      await ci.creel.ok(...build(name));

    const granted = `${REGISTRY}/acme/shop`;
    const archive = async (name: string) => ["load", "-i", write("image.tar", await busyboxImage(name))];
    const before = await admin.ok("image", "ls", "-q", "nginx:1");
    await refused(ci.docker, await archive("nginx:1"), /may not change the image nginx/);
    await refused(ci.docker, await archive(`${granted}/api:1`), /--image \S+\/acme\/shop\/api/);
    await refused(ci.docker, ["pull", `${REGISTRY}/tools/lint:1`], /may not change the image/);
    await refused(ci.docker, ["import", write("empty.tar", ""), "shop_imported"], /permission denied/);
    assert.equal(await admin.ok("image", "ls", "-q", "nginx:1"), before);
    await admin.ok("user", "grant", "ci", "--image", `${granted}/*`);
    assert.equal(
      await ci.docker.ok(...(await archive(`${granted}/api:1`))),
      `Loaded image: ${granted}/api:1`,
    );
    await ci.docker.ok("tag", `${granted}/api:1`, `${granted}/api:2`);
    await TestRegistry.start(lab, { port: 5000 });
    // a registry on loopback needs no TLS
    const address = "127.0.0.1:5000";
    const lint = `${address}/tools/lint:1`;
    await admin.ok("tag", "base", lint);
    await admin.ok("push", lint);
    await admin.ok("rmi", lint);
    await refused(ci.creel, ["pull", lint], /may not change the image/);
    await admin.ok("user", "grant", "ci", "--image", `${address}/tools/*`, "--image", "nginx-lint");
    assert.match(await ci.creel.ok("pull", lint), /Downloaded newer image/);
    await refused(nginx.creel, build("nginx-lint"), /it is granted to ci/);
    // the audit log records the rejected build as started
    await refused(nginx.creel, build("nginx:1"), /has an image of this name/);

    const { stderr } = await admin.run(create("blog_uses", "--replicas=0", "shop-web"));
    assert.match(stderr, /the deployer ci decides what is in it/);
    await admin.ok("user", "revoke", "ci", "--image", "shop-web");
    await refused(ci.creel, build("shop-web"), /an admin has revoked the name/);
    await admin.ok("service", "rm", "blog_uses");
    await nginx.creel.ok("service", "rm", "nginx_web", "nginx_squat");
  });

  it("shows the output of tasks only to who may read their logs, and lets none control a terminal [long]", async () => {
    const { admin, lab } = world;
    const viewer = await addUser(lab, world.dir, "anna", "--role", "viewer");
    await admin.ok("network", "create", "-d", "overlay", "--opt", "token=OPTION", "vpn");
    const labels = { note: "a\x1b[2Jb" };
    const web = {
      ...IDLE,
      post_start: [{ command: ["sh", "-c", "busybox printf 'OUT%s\\033]0;title\\007\\033[2J' PUT; exit 1"] }],
      deploy: { labels, restart_policy: { max_attempts: 1, delay: "1ms" } },
    };
    const up = await admin.fails("up", ...project("blog", { services: { web } }));
    await admin.ok(...create("blog_typo", "base", "login --password=ARGUMENT"));
    await errorOf("blog_typo", /ARGUMENT/);
    const commands = [
      ["why", "blog_web"],
      ["service", "ps", "--no-trunc", "blog_web"],
      ["service", "inspect", "--pretty", "blog_web"],
    ];
    const shown = [
      up.stdout,
      up.stderr,
      ...(await Promise.all(commands.map((args) => admin.ok(...args)))),
    ].join("\n");
    assert.match(shown, /OUTPUT/);
    assert.doesNotMatch(shown, /(?!\n|\t)\p{Cc}/u);
    const paths = [
      ..."tasks services services/blog_web services/blog_typo networks networks/vpn containers/json?all=1".split(
        " ",
      ),
      ..."deployments status jobs alerts why?node=node1 why?node=node2"
        .split(" ")
        .map((path) => `creel/${path}`),
      `events?since=1&until=${Math.ceil(Date.now() / 1000)}`,
    ];
    const read = async (user: TestUser, all: string[]) =>
      (await Promise.all(all.map((path) => user.call("GET", `/${path}`))))
        .map(({ status, text }) => {
          assert.equal(status, 200, text);
          return text;
        })
        .join("\n");
    assert.doesNotMatch(await read(ci, paths), /OUTPUT|ARGUMENT|OPTION/);
    const viewed = await read(viewer, [...paths, "creel/why?service=blog_typo"]);
    assert.match(viewed, /OUTPUT/);
    assert.doesNotMatch(viewed, /ARGUMENT|OPTION/);
    await admin.ok("service", "rm", "blog_typo", "blog_web");

    await admin.ok("user", "rm", "anna");
    await viewer.creel.fails("service", "ls");
    assert.match(await admin.ok("audit", "--user", "anna"), /connect +refused: the user anna was removed/);
  });

  it("lets no log control a terminal [long]", async () => {
    const command = ["sh", "-c", "busybox printf 'first\\n\\033[2J\\033[1;1Hsecond\\n'; sleep 1000"];
    await ci.creel.ok("up", ...project("shop", { services: { web: { ...QUICK, command } } }));
    await until(
      "the log",
      async () => /second/.test(await ci.creel.ok("service", "logs", "shop_web")),
      WAIT_MS,
    );
    const terminal = new Terminal(200, { DOCKER_HOST: `unix://${world.lab.socket("node1")}` });
    try {
      for (const args of ["service logs shop_web", "stack logs -p shop"])
        assert.match((await terminal.run(`${root}/bin/creel ${args}`)).output, /first\n.*second/, args);
    } finally {
      terminal.close();
    }
    await ci.creel.ok("down", "-p", "shop");
  });

  it("needs no right for a service that stays unchanged [long]", async () => {
    const stack = (version: string, db: object = {}) =>
      project("shop", {
        services: {
          db: { ...IDLE, cap_add: ["IPC_LOCK"], ...db },
          web: { ...IDLE, environment: { VERSION: version }, depends_on: ["db"] },
        },
      });
    await world.admin.ok("up", ...stack("1"));
    const task = await ci.creel.ok("service", "ps", "-q", "shop_db");
    await ci.creel.ok("up", ...stack("2"), "web");
    assert.equal(await sh("shop_web", "echo $VERSION"), "2");
    assert.match(
      await world.admin.ok("audit", "--user", "ci", "--last", "1"),
      /stack deploy shop +ok: deployment 2: update service shop_web \(.*Env\)/,
    );
    await ci.creel.ok("stack", "rollback", "shop");
    assert.equal(await sh("shop_web", "echo $VERSION"), "1");
    await refused(
      ci.creel,
      ["up", ...stack("1", { command: "sleep 999" })],
      /shop_db: an admin has given it the capability .*--capability IPC_LOCK/,
    );
    assert.equal(await ci.creel.ok("service", "ps", "-q", "shop_db"), task);
    await ci.creel.ok("down", "-p", "shop");
  });

  it("lets admins grant paths, capabilities, host names and patterns of stacks", async () => {
    const { admin } = world;
    const media = dirname(write("srv/media/film", "a film"));
    const stack = (name: string, mount = `${media}:/media:ro`) =>
      project(name, { services: { web: { ...IDLE, cap_add: ["IPC_LOCK"], volumes: [mount] } } });
    await refused(ci.creel, ["up", ...stack("shop")], new RegExp(`--path ${media}:ro`));
    await refused(
      ci.creel,
      ["up", ...stack("shop", "/srv/creel-has-none:/media")],
      /the bind mount of \/srv\/creel-has-none/,
    );
    await refused(ci.creel, ["up", ...stack("shop-pr-7")], /needs: creel user grant ci --stack shop-pr-7/);
    const grants = [
      "--path",
      `${media}:ro`,
      "--capability",
      "ipc_lock",
      "--hostname",
      "*.shop.example",
      "--stack",
      "shop-pr-*",
    ];
    await admin.ok("user", "grant", "ci", ...grants);
    await ci.creel.ok("up", ...stack("shop-pr-7"));
    assert.equal(await ci.creel.ok("exec", "shop-pr-7_web", "cat", "/media/film"), "a film");
    for (const mount of [`${media}:/media`, `${media}/film:/film:ro`])
      await refused(ci.creel, ["up", ...stack("shop-pr-7", mount)], /the bind mount of/);
    await refused(ci.creel, ["up", ...stack("shop-pr-7_eu")], /may not change the stack/);
    const other = await world.deployer("other", "--stack", "other");
    const route = (name: string) =>
      create(
        name,
        "--replicas=0",
        "--label",
        "creel.http.hosts=pr7.shop.example",
        "--label",
        "creel.http.https=off",
        "base",
      );
    await refused(other.creel, route("other_web"), /the host pr7.shop.example of another stack/);
    await refused(
      ci.creel,
      create("shop_bad", "--label", "creel.http.port=80", "base"),
      /service shop_bad: label creel.http.port/,
    );
    await ci.creel.ok(...route("shop_site"));
    await ci.creel.ok("service", "rm", "shop_site");

    assert.match(
      await ci.creel.ok("user", "inspect", "--pretty", "ci"),
      /Stacks: +shop, shop-pr-\*\n.*Paths: .*media:ro\nCapabilities: IPC_LOCK\nHostnames: +\*\.shop\.example/s,
    );
    await refused(other.creel, ["user", "inspect", "ci"], /may not inspect another user/);
    await refused(ci.creel, ["user", "grant", "ci", "--path", "/"], /permission denied/);
    await refused(
      admin,
      ["user", "grant", "ci", "--path", "/srv", "--path", "/srv/a"],
      /\/srv\/a is inside \/srv/,
    );
    await refused(admin, ["user", "grant", "ci", "--image", "acme/shop:1"], /without a tag/);
    await world.deployer("ci", "--replace", "--stack", "shop", "--stack", "shop-pr-*", "--stack", "more");
    const renewed = cliWithConfig("creel", world.dir, "ci");
    assert.match(await renewed.ok("user", "inspect", "ci"), /IPC_LOCK/);
    await admin.ok("user", "revoke", "ci", "--capability", "IPC_LOCK");
    await refused(renewed, ["exec", "shop-pr-7_web", "true"], /the capability/);
    await renewed.ok("down", "-p", "shop-pr-7");
    const fewer = ["--role", "deployer", "--replace", "--stack", "shop", "-o", `${world.dir}/fewer.context`];
    assert.match(
      (await admin.run(["user", "add", "ci", ...fewer])).stderr,
      /ci loses the grants of .*media:ro/,
    );
    ci = await world.deployer("ci", "--replace", "--stack", "shop");
  });

  dailyWork(world);
  randomSpecs(world);
});
