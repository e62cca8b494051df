import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { addUser } from "../../src/clients/users.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { removeContainers, removeServices } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { LegacyPlugin } from "../../src/servers/plugins.ts";
import { eventually, until } from "../../src/wait.ts";

const WAIT_MS = 120_000;

describe("plugins for authorization and secrets", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-authz-"));
  const configFile = join(dir, "daemon.json");
  before(() => writeFileSync(configFile, "{}"));
  const fixture = useLab({ nodes: 2, managers: 1, flags: ["--config-file", configFile] });
  before(() => loadTestImages(fixture.lab));
  after(() => rmSync(dir, { recursive: true, force: true }));
  const on = (node = "node1") => docker(fixture.lab, node);
  const errorOf = async (...args: string[]) => (await on().fails(...args)).stderr;

  describe("authorization", () => {
    let plugin: LegacyPlugin;
    const configure = async (...plugins: string[]) => {
      writeFileSync(configFile, JSON.stringify({ "authorization-plugins": plugins }));
      const pid = readFileSync(join(fixture.lab.dir, "node1/creeld.pid"), "utf8").trim();
      assert.equal(fixture.lab.exec("node1", ["kill", "-HUP", pid]).code, 0);
      const shown = () => on().run(["info", "--format", "{{.Plugins.Authorization}}"]);
      await until(
        "the new plugins",
        async () => {
          const { stdout, stderr } = await shown();
          return stdout.trim() === `[${plugins.join(" ")}]` && stderr === "";
        },
        WAIT_MS,
      );
    };
    before(async () => {
      plugin = await LegacyPlugin.start(fixture.lab, "node1", "authz", "policy", "REFUSE=forbidden,/attach");
      await configure("policy");
    });
    after(() => removeContainers(fixture.lab));

    it("refuses by the path, the body or the response, and lets the rest through", async () => {
      assert.match(
        await errorOf("volume", "create", "forbidden"),
        /authorization denied by plugin policy: no forbidden here/,
      );
      assert.match(await errorOf("volume", "rm", "forbidden"), /no forbidden here/);
      assert.equal(await on().ok("volume", "ls", "-q"), "");
      assert.match(await errorOf("volume", "rm", "confusing"), /authorization denied.*the policy is broken/);

      await on().ok("volume", "create", "plain");
      await on().ok("network", "create", "--label", "kind=classified", "hidden");
      assert.match(await errorOf("network", "inspect", "hidden"), /that is classified/);
      assert.ok(plugin.calls("response").some((line) => /^201 POST \/v[\d.]+\/volumes\/create$/.test(line)));
      assert.match(await creel(fixture.lab).ok("audit"), /volume.*forbidden/);
    });

    it("is asked before a connection is taken over", async () => {
      await on().ok("run", "-d", "--init", "--name", "box", "busybox", "sleep", "1000");
      assert.equal(await on().ok("exec", "box", "echo", "hello"), "hello");
      assert.match(await errorOf("attach", "box"), /403|no \/attach here/);
      assert.ok(plugin.calls("request").some((line) => /POST \S+\/exec\/\w+\/start/.test(line)));
    });

    it("learns who the user is but not their credentials, and adds nothing to a role", async () => {
      const anna = await addUser(fixture.lab, dir, "anna", "--role", "viewer");
      await anna.docker.ok("service", "ls");
      assert.ok(plugin.calls("request").some((line) => /^anna anna GET \S+\/services/.test(line)));
      assert.match((await anna.docker.fails("volume", "create", "hers")).stderr, /permission denied/);
      await on().fails("login", "-u", "anna", "-p", "her-password", "127.0.0.1:1");
      const requests = plugin.calls("request").join("\n");
      assert.match(requests, /POST \S+\/auth /);
      assert.doesNotMatch(requests, /her-password/);
    });

    it("refuses everything while a plugin hangs or is gone, until it is taken out of the configuration", async () => {
      const anna = await addUser(fixture.lab, dir, "otto", "--role", "admin");
      plugin.signal("STOP");
      const late = await anna.call("POST", "/volumes/create", { Name: "late" });
      assert.equal(late.status, 403, late.text);
      plugin.remove();
      assert.equal((await anna.call("GET", "/volumes")).status, 403);
      await configure();
      assert.equal(await on().ok("volume", "ls", "-q"), "plain");
    });
  });

  describe("secrets", () => {
    const service = (name: string, secret: string) =>
      on().ok(
        ..."service create -d --init --replicas 2 --constraint node.role==worker --restart-delay 1s".split(
          " ",
        ),
        "--name",
        name,
        "--secret",
        `source=${secret},target=key`,
        "busybox",
        "sleep",
        "1000",
      );
    const rejected = (name: string, error: RegExp) =>
      eventually(
        `the error ${error}`,
        async () => {
          assert.match(await on().ok("service", "ps", "--no-trunc", "--format", "{{.Error}}", name), error);
        },
        WAIT_MS,
      );
    afterEach(() => removeServices(fixture.lab));

    it("gives each task its own value once the plugin runs, and the managers store none", async () => {
      await on().ok("secret", "create", "--driver", "vault", "--label", "path=shop/db", "db");
      assert.match(await creel(fixture.lab).ok("secret", "ls", "--format", "{{.Driver}}"), /^vault$/);
      await service("web", "db");
      await rejected("web", /cannot get the secret db: .*vault/);

      const plugin = await LegacyPlugin.start(fixture.lab, "node1", "secret", "vault");
      const names = await until(
        "both tasks",
        async () => {
          const running = (await on("node2").ok("ps", "--format", "{{.Names}}")).split("\n");
          return running.length === 2 && running;
        },
        WAIT_MS,
      );
      for (const name of names)
        assert.equal(
          await on("node2").ok("exec", name, "cat", "/run/secrets/key"),
          `value of shop/db for ${name}`,
        );
      assert.equal(plugin.calls("get")[0], "db web");
      const search = spawnSync("grep", [
        "-rlD",
        "skip",
        "value of shop/db",
        join(fixture.lab.dir, "node1/data"),
      ]);
      assert.equal(`${search.stdout}`, "");
    });

    it("takes the driver from a compose file, and rejects a task with the plugin's error", async () => {
      const file = join(dir, "compose.yaml");
      writeFileSync(
        file,
        "services: {web: {image: busybox, secrets: [key]}}\nsecrets: {key: {driver: vault}}\n",
      );
      await creel(fixture.lab).ok(
        "stack",
        "deploy",
        "--detach",
        "--resolve-image",
        "never",
        "-c",
        file,
        "shop",
      );
      await rejected("shop_web", /cannot get the secret shop_key: .*the label path is missing/);
    });
  });
});
