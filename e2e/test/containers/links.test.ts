import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Cli, cliFor, docker } from "../../src/clients/cli.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { until } from "../../src/wait.ts";
import type { Json } from "../services/flags/row.ts";

const SLEEP = ["busybox", "sleep", "1000"];

describe("links between containers", () => {
  const fixture = useSharedEngine();
  let cli: Cli;
  const inspect = async (name: string): Promise<Json> => JSON.parse(await cli.ok("inspect", name))[0];
  const hosts = (name: string) => cli.ok("exec", name, "cat", "/etc/hosts");
  const addressOf = async (name: string) => (await inspect(name)).NetworkSettings.Networks.bridge.IPAddress;

  before(async () => {
    cli = docker(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  afterEach(async () => {
    const all = (await cli.ok("ps", "-aq")).split("\n").filter(Boolean);
    if (all.length > 0) await cli.ok("rm", "-f", ...all);
  });

  async function runWebAndDb(): Promise<void> {
    const exposed = ["--expose", "53/udp", "--expose", "8001", "--expose", "8000"];
    await cli.ok("run", "-d", "--name", "db", "-h", "store", "-e", "USER=me", ...exposed, ...SLEEP);
    await cli.ok("run", "-d", "--name", "web", "--link", "db:my-db", "--link", "db", ...SLEEP);
  }

  it("give names and variables on the default network", async () => {
    await runWebAndDb();
    const address = await addressOf("db");
    assert.ok((await hosts("web")).includes(`${address}\tmy-db store db\n${address}\tdb store\n`));
    for (const env of [
      await cli.ok("exec", "web", "env"),
      await cli.ok("exec", "web", "cat", "/proc/1/environ"),
    ])
      for (const variable of [
        `MY_DB_PORT=tcp://${address}:8000`,
        `MY_DB_PORT_8001_TCP=tcp://${address}:8001`,
        `MY_DB_PORT_8000_TCP_PORT_END=8001`,
        `MY_DB_PORT_53_UDP_ADDR=${address}`,
        "MY_DB_NAME=/web/my-db",
        "DB_ENV_USER=me",
      ])
        assert.ok(env.split(/[\n\0]/).includes(variable), `${variable}: ${env}`);
    assert.deepEqual((await inspect("web")).HostConfig.Links, ["/db:/web/my-db", "/db:/web/db"]);
    const [listed] = await fixture.lab
      .rest("node1")
      .get<Json[]>(`/containers/json?filters={"name":["^/db$"]}`);
    assert.deepEqual(listed!.Names, ["/db", "/web/my-db", "/web/db"]);
  });

  it("follow a container that gets another address or name", async () => {
    await runWebAndDb();
    await cli.ok("stop", "-t", "0", "db");
    const { stderr } = await cli.fails("restart", "-t", "0", "web");
    assert.match(stderr, /Cannot link to a non running container: \/db AS \/web\/my-db/);
    await cli.ok("start", "db");
    await cli.ok("start", "web");
    const before = await addressOf("db");
    // addresses are released in the background, so one more container may not take that of db
    const after = await until("db has another address", async () => {
      await cli.ok("stop", "-t", "0", "db");
      await cli.ok("run", "-d", ...SLEEP);
      await cli.ok("start", "db");
      const address = await addressOf("db");
      return address !== before && address;
    });
    assert.ok((await hosts("web")).includes(`${after}\tmy-db store db\n`));
    await cli.ok("rename", "db", "db2");
    assert.deepEqual((await inspect("web")).HostConfig.Links, ["/db2:/web/my-db", "/db2:/web/db"]);
  });

  it("docker rm --link removes only the link", async () => {
    await runWebAndDb();
    await cli.ok("rename", "db", "db2");
    await cli.ok("rm", "--link", "web/db");
    assert.deepEqual((await inspect("web")).HostConfig.Links, ["/db2:/web/my-db"]);
    assert.doesNotMatch(await hosts("web"), /\tdb /);
    assert.equal((await inspect("db2")).State.Running, true);
    assert.match((await cli.fails("rm", "--link", "web/db")).stderr, /No such container: web\/db/);
  });

  it("are refused where they can have no effect", async () => {
    await cli.ok("run", "-d", "--name", "on-host", "--network", "host", ...SLEEP);
    for (const [args, message] of [
      [["--link", "on-host"], /host type networking can't be used with links/],
      [["--link", "nobody:x"], /could not get container for nobody: No such container: nobody/],
      [["--link", "on-host:a:b"], /bad format for links/],
      [
        ["--link", "on-host", "--network", "container:on-host"],
        /container type network can't be used with links/,
      ],
    ] as [string[], RegExp][])
      assert.match((await cli.fails("run", "--rm", ...args, "busybox", "true")).stderr, message);
  });

  it("are names for one container alone on a user-defined network", async () => {
    await cli.ok("network", "create", "mine");
    await cli.ok("run", "-d", "--name", "db", "--network", "mine", ...SLEEP);
    await cli.ok("run", "-d", "--name", "web", "--network", "mine", "--link", "db:store", ...SLEEP);
    await cli.ok("run", "-d", "--name", "late", ...SLEEP);
    await cli.ok("network", "connect", "--link", "db:store", "mine", "late");
    const address = (await inspect("db")).NetworkSettings.Networks.mine.IPAddress;
    for (const name of ["web", "late"]) {
      assert.match(await cli.ok("exec", name, "nslookup", "store"), new RegExp(`Address.*: ${address}`));
      assert.deepEqual((await inspect(name)).NetworkSettings.Networks.mine.Links, ["db:store"]);
    }
    await cli.fails("exec", "db", "nslookup", "store");
    await cli.ok("rm", "-f", "db", "web", "late");
    await cli.ok("network", "rm", "mine");
  });

  it("work in compose files", async () => {
    const dir = mkdtempSync(join(tmpdir(), "ce-links-"));
    const file = join(dir, "compose.yaml");
    const compose = cliFor("docker", fixture.lab.socket("node1"), { DOCKER_CONFIG: dockerPlugins() });
    const of = (...args: string[]) => ["compose", "-p", "shop", "-f", file, ...args];
    const service = { image: "busybox", command: "sleep 1000", stop_grace_period: "0s" };
    writeFileSync(
      file,
      JSON.stringify({
        services: {
          db: service,
          web: { ...service, links: ["db:store"], external_links: ["shared:outside"] },
        },
      }),
    );
    try {
      await cli.ok("run", "-d", "--name", "shared", ...SLEEP);
      await compose.ok(...of("create"));
      await cli.ok("network", "connect", "shop_default", "shared");
      await compose.ok(...of("up", "-d"));
      for (const name of ["store", "outside"]) await compose.ok(...of("exec", "web", "nslookup", name));
      await compose.fails(...of("exec", "db", "nslookup", "store"));
      assert.match(await compose.ok(...of("run", "--rm", "web", "nslookup", "outside")), /Address/);
      await cli.ok("rm", "-f", "shared");
      await compose.ok(...of("down", "-t", "0"));
    } finally {
      rmSync(dir, { recursive: true });
    }
  });
});
