import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { recordTime } from "../../src/timings.ts";
import { until } from "../../src/wait.ts";

const USER = "me";
const PASSWORD = 'p:ä"ö\\ w~?';
const OPEN = "127.0.0.1:5000";
const PRIVATE = "127.0.0.1:5001";

interface Info {
  RegistryConfig: { Mirrors: string[]; InsecureRegistryCIDRs: string[] };
}

describe("pull, push and login", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-registry-"));
  const configFile = join(dir, "daemon.json");
  // The first mirror is down, so the next one is used.
  const mirrors = ["http://127.0.0.1:5999", `http://${OPEN}`];
  const configure = (settings: object) =>
    writeFileSync(configFile, JSON.stringify({ "registry-mirrors": mirrors, ...settings }));
  configure({});
  const fixture = useLab({ nodes: 1, join: false, flags: ["--config-file", configFile] });
  const archive = join(dir, "busybox.tar");
  let clients: [name: string, cli: Cli][];
  let cli: Cli;
  let open: TestRegistry;

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    cli = docker(lab);
    clients = [
      ["docker", cli],
      ["creel", creel(lab)],
    ];
    writeFileSync(archive, await busyboxImage());
    open = await TestRegistry.start(lab, { port: 5000 });
    const locked = await TestRegistry.start(lab, { port: 5001, users: { [USER]: PASSWORD } });
    for (const name of ["library/busybox:latest", "library/busybox:old", "team/app:1"])
      open.put(`docker-archive:${archive}`, name);
    locked.put(`docker-archive:${archive}`, "app:1");
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  const removeImages = async () => {
    const ids = await cli.ok("images", "-aq", "--no-trunc");
    if (ids !== "") await cli.ok("rmi", "-f", ...new Set(ids.split("\n")));
  };
  const reload = () => {
    const pidfile = join(fixture.lab.dir, "node1", "creeld.pid");
    const { code, stderr } = fixture.lab.exec("node1", ["sh", "-c", `kill -HUP "$(cat ${pidfile})"`]);
    assert.equal(code, 0, stderr);
  };
  const info = () => fixture.lab.rest("node1").get<Info>("/info");
  /** Reloads the configuration with or without the lab's network as an insecure registry. */
  const allowInsecure = async (allowed: boolean) => {
    configure(allowed ? { "insecure-registries": ["10.213.0.0/16"] } : {});
    reload();
    await until(
      "the configuration is read",
      async () => (await info()).RegistryConfig.InsecureRegistryCIDRs.includes("10.213.0.0/16") === allowed,
    );
  };
  afterEach(removeImages);

  it("pull uses the mirrors for short names, and shows digests", async () => {
    for (const [name, client] of clients) {
      await removeImages();
      const said = await client.ok("pull", "busybox");
      assert.match(said, /^latest: Pulling from library\/busybox$/m, name);
      assert.match(said, /^[0-9a-f]{12}: Pull complete$/m, name);
      assert.match(said, /^Status: Downloaded newer image for busybox:latest$/m, name);
      assert.match(said, /^docker\.io\/library\/busybox:latest$/m, name);
      const [, digest = ""] = /^Digest: (sha256:[0-9a-f]{64})$/m.exec(said) ?? [];
      assert.match(await client.ok("images", "--digests"), new RegExp(`busybox +latest +${digest}`), name);
      const digests = await client.ok("image", "inspect", "-f", "{{json .RepoDigests}}", "busybox");
      assert.deepEqual(JSON.parse(digests), [`busybox@${digest}`], name);
      assert.match(
        await client.ok("pull", "busybox"),
        /Status: Image is up to date for busybox:latest/,
        name,
      );
      await removeImages();
      assert.equal(await client.ok("pull", "-q", `busybox@${digest}`), `docker.io/library/busybox@${digest}`);
      assert.equal(await client.ok("run", "--rm", `busybox@${digest}`, "echo", "by digest"), "by digest");
    }
  });

  it("push sends one tag or all tags, which can be pulled again", async () => {
    await cli.ok("pull", "busybox");
    for (const [name, client] of clients) {
      const repository = `${OPEN}/pushed/by-${name}`;
      for (const tag of ["1", "2"]) await client.ok("tag", "busybox", `${repository}:${tag}`);
      const said = await client.ok("push", `${repository}:1`);
      assert.match(said, /^The push refers to repository \[127\.0\.0\.1:5000\/pushed\/by-/m, name);
      assert.match(said, /^1: digest: sha256:[0-9a-f]{64} size: \d+$/m, name);
      assert.equal(said.match(/digest: /g)?.length, 1, said);
      assert.match(await client.ok("push", `${repository}:1`), /Layer already exists/, name);
      assert.match(await client.ok("push", "--all-tags", repository), /^2: digest: /m, name);
      await client.ok("rmi", `${repository}:1`, `${repository}:2`);
      await client.ok("pull", "--all-tags", repository);
      assert.equal(
        await client.ok("images", "--format", "{{.Tag}}", repository).then((ids) => ids.split("\n").length),
        2,
        name,
      );
      assert.match((await client.fails("push", `${repository}:3`)).stderr, /does not exist/, name);
    }
  });

  it("login accepts only the right password", async () => {
    for (const [name, client] of clients) {
      await removeImages();
      const refused = await client.fails("pull", `${PRIVATE}/app:1`);
      assert.match(refused.stderr, /no basic auth credentials|unauthorized|authentication required/i, name);
      const login = (password: string) =>
        client.run(["login", "-u", USER, "--password-stdin", PRIVATE], { input: `${password}\n` });
      const wrong = await login("wrong");
      assert.notEqual(wrong.code, 0, name);
      assert.match(wrong.stderr, /unauthorized|401|incorrect/i, name);
      const right = await login(PASSWORD);
      assert.equal(right.code, 0, right.stderr);
      assert.match(right.stdout, /Login Succeeded/, name);
      await client.ok("pull", `${PRIVATE}/app:1`);
      await client.ok("tag", `${PRIVATE}/app:1`, `${PRIVATE}/by-${name}:1`);
      await client.ok("push", `${PRIVATE}/by-${name}:1`);
      await client.ok("logout", PRIVATE);
      await client.fails("push", `${PRIVATE}/by-${name}:1`);
    }
    const logs = fixture.lab.exec("node1", [
      "sh",
      "-c",
      `cat ${fixture.lab.dir}/node1/creeld.log ${fixture.lab.dir}/node1/data/engine.log`,
    ]).stdout;
    assert.ok(!logs.includes(PASSWORD.slice(3)), "a password is in the log");
  });

  it("run pulls a missing image, except with --pull=never", async () => {
    for (const [name, client] of clients) {
      await removeImages();
      assert.match(
        (await client.fails("run", "--rm", "--pull", "never", "busybox", "true")).stderr,
        /No such image/,
      );
      const ran = await client.run(["run", "--rm", "busybox", "echo", "here"]);
      assert.equal(ran.stdout, "here\n", `${name}: ${ran.stderr}`);
      assert.match(ran.stderr, /Unable to find image 'busybox(:latest)?' locally/, name);
      assert.match(ran.stderr, /Pull complete/, name);
      assert.equal((await client.run(["run", "--rm", "busybox", "true"])).stderr, "", name);
      const always = await client.run(["run", "--rm", "--pull", "always", "busybox", "true"]);
      assert.match(always.stderr, /Image is up to date/, name);
      await removeImages();
      assert.match(
        await client.ok("create", "--quiet", "--name", `made-${name}`, "busybox"),
        /^[0-9a-f]{64}$/,
      );
      await client.ok("rm", `made-${name}`);
      const none = await client.fails("run", "--rm", `${OPEN}/no/such:image`);
      assert.equal(none.code, 125, name);
      assert.match(none.stderr, /not found|unknown|does not exist/i, name);
    }
  });

  it("pull and push create events", async () => {
    const since = String(Date.now() / 1000);
    await cli.ok("pull", "busybox");
    await cli.ok("tag", "busybox", `${OPEN}/event:1`);
    await cli.ok("push", `${OPEN}/event:1`);
    const until = String(Date.now() / 1000 + 1);
    const format = "{{.Action}} {{.Actor.ID}}";
    const filter = ["--filter", "type=image", "--since", since, "--until", until];
    const events = (await cli.ok("events", ...filter, "--format", format)).split("\n");
    for (const event of ["pull busybox:latest", `push ${OPEN}/event:1`])
      assert.ok(events.includes(event), `${event}: ${events.join(", ")}`);
  });

  it("manifest lookups ask the image's registry, or use the local image", async () => {
    const digestOf = async (name: string) => {
      const found = await fixture.lab
        .rest("node1")
        .get<{ Descriptor: { digest: string }; Platforms: object[] }>(`/distribution/${name}/json`);
      assert.deepEqual(found.Platforms, [
        { architecture: process.arch === "arm64" ? "arm64" : "amd64", os: "linux" },
      ]);
      return found.Descriptor.digest;
    };
    await cli.ok("pull", "busybox");
    const digests = await cli.ok("image", "inspect", "-f", "{{index .RepoDigests 0}}", "busybox");
    assert.equal(await digestOf("busybox"), digests.split("@")[1]);
    await removeImages();
    await cli.ok("load", "-i", archive);
    // No host has this address, so a connection to it would be slow to fail.
    const nowhere = `${fixture.lab.node("node1").address.replace(/\d+$/, "99")}:5000/app:1`;
    await cli.ok("tag", "busybox", nowhere);
    const begun = Date.now();
    const { Source, Warnings } = await fixture.lab
      .rest("node1")
      .get<{ Source: string; Warnings: string[] }>(`/distribution/${nowhere}/json?details=1`);
    assert.match(Source, /is sha256:\w+ from node1$/);
    assert.match(Warnings[0]!, /could not check its registry for a newer one/);
    recordTime("an image is resolved without its registry", Date.now() - begun, 10_000);
  });

  it("search works with registries that support it, and reports those that do not", async () => {
    // A static file stands in for the search API, which docker-registry lacks.
    const found = { name: "debian", description: "a system", star_count: 7, is_official: true };
    mkdirSync(join(dir, "www/v1"), { recursive: true });
    writeFileSync(
      join(dir, "www/v1/search"),
      JSON.stringify({ num_results: 1, query: "deb", results: [found] }),
    );
    fixture.lab.exec("node1", ["busybox", "httpd", "-p", "127.0.0.1:5002", "-h", join(dir, "www")]);
    for (const [name, client] of clients) {
      const format = ["--format", "{{.Name}} {{.Description}} {{.StarCount}} {{.IsOfficial}}"];
      assert.match(
        await client.ok("search", ...format, "127.0.0.1:5002/deb"),
        /^debian a system 7 (\[OK\]|true)$/,
      );
      const none = await client.ok("search", ...format, "--filter", "stars=8", "127.0.0.1:5002/deb");
      assert.equal(none, "", name);
      assert.match((await client.fails("search", `${OPEN}/deb`)).stderr, /404|search/, name);
    }
  });

  it("registries without TLS have to be configured, which SIGHUP applies", async () => {
    assert.match(
      (await cli.fails("pull", `${open.address}/team/app:1`)).stderr,
      /TLS|https|certificate|SSL/i,
    );
    try {
      await allowInsecure(true);
      assert.deepEqual(
        (await info()).RegistryConfig.Mirrors,
        mirrors.map((url) => `${url}/`),
      );
      await cli.ok("pull", `${open.address}/team/app:1`);
    } finally {
      await allowInsecure(false);
    }
  });

  it("a registry's certificate can be trusted by certs.d", async () => {
    const registry = await TestRegistry.start(fixture.lab, { port: 5003, tls: true });
    registry.put(`docker-archive:${archive}`, "app:1");
    const name = `${registry.address}/app:1`;
    assert.match((await cli.fails("pull", name)).stderr, /certificate/i);
    // Gives the host a private /etc/docker in its mount namespace.
    const own = `mkdir -p /etc/docker && mount -t tmpfs none /etc/docker && mkdir -p "/etc/docker/certs.d/$0" && cp "$1/ca.pem" "/etc/docker/certs.d/$0/ca.crt"`;
    const made = fixture.lab.exec("node1", ["sh", "-c", own, registry.address, registry.certificates]);
    assert.equal(made.code, 0, made.stderr);
    await cli.ok("pull", name);
    for (const save of ["iconv -t UTF-16", "(printf '\\357\\273\\277'; sed 's/$/\\r/')"]) {
      const line = `${save} < ${registry.certificates}/ca.pem > /etc/docker/certs.d/${registry.address}/ca.crt`;
      assert.equal(fixture.lab.exec("node1", ["sh", "-c", line]).code, 0);
      await cli.ok("pull", name);
    }
  });

  it("an image that is made on one with Docker's manifest is pushed in a form that skopeo takes", async () => {
    const [base, made] = [`${OPEN}/formats/base:1`, `${OPEN}/formats/made:1`];
    open.put(`docker-archive:${archive}`, "formats/base:1", "--format", "v2s2");
    await removeImages();
    await cli.ok("run", "--name", "changed", base, "touch", "/new");
    await cli.ok("commit", "changed", `${made}-commit`);
    await cli.ok("rm", "changed");
    const built = await cli.run(["build", "-t", made, "-"], { input: `FROM ${base}\nRUN touch /new\n` });
    assert.equal(built.code, 0, built.stderr);
    // the cache would keep the base's layer from other tests
    await cli.ok("builder", "prune", "-af");
    for (const name of [made, `${made}-commit`]) {
      await cli.ok("push", name);
      const skopeo = (...args: string[]) =>
        fixture.lab.exec("node1", ["skopeo", "--insecure-policy", ...args]);
      const { stdout } = skopeo("inspect", "--raw", "--tls-verify=false", `docker://${name}`);
      assert.match(stdout, /vnd\.oci\.image\.layer/);
      assert.doesNotMatch(stdout, /vnd\.docker/);
      const copy = join(mkdtempSync(join(dir, "copy-")), "image.tar");
      const { code, stderr } = skopeo(
        "copy",
        "--src-tls-verify=false",
        `docker://${name}`,
        `docker-archive:${copy}`,
      );
      assert.equal(code, 0, stderr);
    }
  });

  it("import downloads through the configured proxy, and names a refusal", async () => {
    // the proxy is a web server whose only file is found by the whole URL
    const server = `require("http").createServer((request, response) => {
      const known = request.url === "http://files.test/root.tar";
      response.writeHead(known ? 200 : 403).end(known ? require("fs").readFileSync(process.argv[1]) : "not for you");
    }).listen(3128, "127.0.0.1", () => console.log("ready"))`;
    const [program, ...args] = fixture.lab.command("node1", [process.execPath, "-e", server, archive]);
    const proxy = spawn(program!, args, { stdio: ["ignore", "pipe", "inherit"] });
    try {
      await once(proxy.stdout, "data");
      configure({ proxies: { "http-proxy": "127.0.0.1:3128" } });
      reload();
      await until("the proxy is known", async () => (await cli.ok("info", "-f", "{{.HTTPProxy}}")) !== "");
      await cli.ok("import", "http://files.test/root.tar", "downloaded");
      const size = Number(await cli.ok("image", "inspect", "-f", "{{.Size}}", "downloaded"));
      assert.ok(size > 1e6, `${size} bytes`);
      const { stderr } = await cli.fails("import", "http://files.test/other.tar");
      assert.match(stderr, /not for you \(GET http:\/\/files.test\/other.tar: 403 Forbidden\)/);
    } finally {
      proxy.kill();
      configure({});
      reload();
    }
  });

  it("progress is shown for each layer on a terminal, and as plain text otherwise", async () => {
    const terminal = new Terminal(120, { PATH: process.env.PATH!, HOME: dir });
    try {
      for (const [name] of clients) {
        const program = name === "creel" ? join(import.meta.dirname, "../../../bin/creel") : name;
        const { output, status } = await terminal.run(
          `${program} -H unix://${fixture.lab.socket("node1")} pull busybox`,
        );
        assert.equal(status, 0, output);
        assert.match(
          output,
          /^latest: Pulling from library\/busybox\n[0-9a-f]{12}: Pull complete\s*\nDigest: /m,
          name,
        );
        await removeImages();
      }
    } finally {
      terminal.close();
    }
  });
});
