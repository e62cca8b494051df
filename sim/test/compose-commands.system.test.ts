import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { unary } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NodeStacksService, PathList } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ResolveReply, type ResolveRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { unavailableEngine } from "../../api/test/support.ts";
import type { DefineCommand } from "../../cli/src/command.ts";
import { down } from "../../cli/src/commands/stack/down.ts";
import { restart } from "../../cli/src/commands/stack/restart.ts";
import { up } from "../../cli/src/commands/stack/up/command.ts";
import { VolumeSteps } from "../src/volume-steps.ts";
import { World } from "../src/world.ts";
import { runCommand, type Surroundings } from "./commands.ts";

describe("the commands of a compose project:", () => {
  let world: World;
  let dir: string;
  /** What all tags of the registry have pointed to, oldest first. The node has pulled each. */
  let published: ResolveReply[];
  const publish = (digest: string, id = digest) =>
    published.push(ResolveReply.fromPartial({ digest: `sha256:${digest.repeat(64)}`, imageIds: [id] }));
  const named = (ref: string) => published.filter(({ digest }) => ref.endsWith(digest));
  const images = { resolve: async ({ ref }: ResolveRequest) => named(ref)[0] ?? published.at(-1) };
  const networks = { list: async () => ({ networks: [] }) };
  const surroundings: Surroundings = {
    engine: Object.create(unavailableEngine, { images: { value: images }, networks: { value: networks } }),
    findImages: async (ref) => ({
      found: named(ref).map((image) => ({
        node: "m1",
        image,
        since: 0,
        tagged: true,
        pulled: true,
        onWorker: false,
      })),
      silent: [],
    }),
  };

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "creel-project-"));
    published = [];
    publish("a");
    world = new World(1, { managers: 1, workers: 0 });
    new VolumeSteps(world);
    const { onListen } = world.rpc;
    world.rpc.onListen = (server) => {
      onListen?.(server);
      const roles = [NodeRole.NODE_ROLE_MANAGER];
      // the node has none of the project's paths
      const handlers = {
        findPaths: unary(async () => PathList.fromPartial({})),
        keepImages: unary(async () => ({ missing: [] })),
      };
      server.add(NodeStacksService, handlers, { findPaths: roles, keepImages: roles });
    };
    await world.setUp();
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  function write(path: string, text: string): void {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  }
  async function withoutFiles(command: DefineCommand, ...args: string[]): Promise<string> {
    const running = runCommand(world, world.machines[0]!, command, ["-p", "shop", ...args], surroundings);
    const lines = await world.waitFor(running, 3_600_000);
    await world.advance(60_000);
    return lines?.join("\n") ?? assert.fail(world.failure ?? "the command did not end");
  }
  const creel = (command: DefineCommand, ...args: string[]) =>
    withoutFiles(command, "-f", join(dir, "compose.yaml"), ...args);
  const deploy = (...args: string[]) => creel(up, "--detach", "--yes", "--probation", "0s", ...args);

  describe("down -v", () => {
    const volumes = () =>
      [...world.machines[0]!.engine.volumes.keys()].map((name) => name.replace(/-[0-9a-f]{6}/, "")).sort();
    const useVersion = (version: number) =>
      write(
        "compose.yaml",
        `services:
  db: {image: db, volumes: ["pg${version}:/data", "./wal${version}:/wal", /anonymous, "each:/each", "node:/node"]}
volumes: {pg${version}: {}, each: {name: "each-{{.Task.Slot}}"}, node: {name: "on-{{.Node.Hostname}}"}}`,
      );
    const upgrade = () => {
      useVersion(17);
      return deploy("--accept-loss=data:pg15:pg17", "--accept-loss=data:wal15-7d1980:wal17-1d5926");
    };
    beforeEach(async () => {
      useVersion(15);
      await deploy();
      assert.equal(volumes().length, 5);
    });

    for (const isDown of [false, true])
      it(`keeps and lists the volumes from before an upgrade${isDown ? ", also after down" : ""}`, async () => {
        await upgrade();
        if (isDown) await creel(down);
        assert.doesNotMatch(await creel(down, "-v", "--dry-run"), /Would remove volume \w+15/);
        assert.match(
          await creel(down, "-v", "--yes", "--remove-orphans"),
          /volume shop_pg15 stays: .*--all-volumes/,
        );
        assert.deepEqual(volumes(), ["shop_pg15", "shop_wal15", "shop_wal17"]);
        await creel(down, "--all-volumes", "--yes");
        assert.deepEqual(volumes(), []);
      });

    it("keeps the volume of a mounted path, whose data the next deployment gets", async () => {
      const before = [...world.machines[0]!.engine.volumes].filter(([name]) => name.includes("wal"));
      assert.match(
        await creel(down, "-v", "--yes"),
        /volume shop_wal15-\w+ stays: .*\.\/wal15.*--all-volumes/,
      );
      assert.deepEqual([...world.machines[0]!.engine.volumes], before);
      assert.match(await deploy(), /using the data in volume shop_wal15/);
    });

    it("keeps a standby copy that has become a volume, and says so", async () => {
      world.machines[0]?.engine.createVolume("shop_pg15.standby-abc");
      await world.advance(10_000);
      assert.match(
        await creel(down, "-v", "--yes"),
        /volume shop_pg15.standby-abc stays.*creel volume rm --node/,
      );
      assert.deepEqual(volumes(), ["shop_pg15.standby-abc", "shop_wal15"]);
    });

    for (const option of ["-v", "--all-volumes"])
      it(`${option === "-v" ? "renames" : "deletes"} a kept copy that the file declares: ${option}`, async () => {
        await upgrade();
        write("compose.yaml", "services: {db: {image: db}}\nvolumes: {pg15: {}}");
        const isKept = option === "-v";
        const plan = await creel(down, option, "--dry-run");
        assert.equal(/Would remove volume shop_pg15/.test(plan), !isKept);
        const output = await creel(down, option, "--yes");
        assert.equal(/volume shop_pg15 on node1 stays as shop_pg15\.replaced-/.test(output), isKept, output);
        assert.deepEqual(
          volumes().flatMap((name) => /^shop_pg15(\.replaced)?/.exec(name)?.[0] ?? []),
          isKept ? ["shop_pg15.replaced"] : [],
        );
      });

    it("keeps a volume that has left the file since the stack went down", async () => {
      await creel(down);
      useVersion(17);
      await creel(down, "-v", "--yes");
      assert.deepEqual(volumes(), ["shop_pg15", "shop_wal15"]);
    });

    it("keeps the volume of a service that has left the file, but not those of other profiles", async () => {
      const rest = `
  web: {image: app}
  other: {image: app, volumes: ["other:/data"]}
  tool: {image: app, profiles: [tools], volumes: ["tool:/data", "./out:/out", /anonymous]}
volumes:
  other:
  tool:`;
      await creel(down, "--all-volumes", "--yes");
      write("compose.yaml", `services:\n  gone: {image: db, volumes: ["g:/data"]}${rest}\n  g:`);
      await deploy("--profile", "tools");
      assert.equal(volumes().length, 5);
      write("compose.yaml", `services:${rest}`);
      await deploy();
      await deploy("web");
      assert.match(await creel(down, "-v", "--yes"), /volume shop_g stays: .*--all-volumes/);
      assert.deepEqual(volumes(), ["shop_g", "shop_out"]);
    });

    it("goes by the last deployment without files", async () => {
      await upgrade();
      await creel(down);
      await withoutFiles(down, "-v", "--yes");
      assert.deepEqual(
        volumes().filter((name) => name.startsWith("shop")),
        ["shop_pg15", "shop_wal15", "shop_wal17"],
      );
    });

    it("keeps them for a request that does not name them", async () => {
      await upgrade();
      const request = { params: { name: "shop" }, body: { Volumes: true, DeclaredVolumes: ["shop_pg17"] } };
      await withoutFiles((command, bind) => {
        command
          .option("-p <name>")
          .action(
            bind(async ({ client }) => void (await client.call("POST /creel/stacks/:name/remove", request))),
          );
      });
      assert.deepEqual(volumes(), ["shop_pg15", "shop_wal15", "shop_wal17"]);
    });
  });

  it("up names the host name that a renamed service needs for its data", async () => {
    const useService = (key: string, more = "") =>
      write(
        "compose.yaml",
        `services: {${key}: {image: db, volumes: ["data:/data"]${more}}}\nvolumes: {data: {}}`,
      );
    useService("old");
    await deploy();
    useService("new", ", hostname: shop-old-1");
    assert.doesNotMatch(await creel(up, "--prune", "--dry-run"), /set hostname/);
    useService("new");
    assert.match(await creel(up, "--prune", "--dry-run"), /set hostname: shop-old-1/);
    assert.match(await deploy("--prune"), /set hostname: shop-old-1/);
  });

  describe("up", () => {
    const useDatabase = (image: string) =>
      write(
        "compose.yaml",
        `services:
  web: {image: app, depends_on: {db: {}, worker: {}, migrate: {condition: service_completed_successfully}}}
  worker: {image: app}
  migrate: {image: job}
  db: {image: "${image}", volumes: ["data:/data"]}
volumes: {data: {}}`,
      );
    const digests = () =>
      ["web", "worker", "migrate", "db"]
        .map((key) => world.view()?.serviceByName(`shop_${key}`)?.spec.task.container.image.at(-1))
        .join("");
    beforeEach(async () => {
      useDatabase("db");
      await deploy("web");
      assert.equal(digests(), "aaaa");
    });

    it("with a service's name upgrades its database only on request", async () => {
      publish("b");
      await deploy("web");
      assert.equal(digests(), "bbba");
      await deploy("web", "--pull", "always");
      assert.equal(digests(), "bbbb");
      publish("c");
      useDatabase("db:17");
      await deploy("web");
      assert.equal(digests(), "cccc");
    });

    it("restarts nothing for the same image under another digest, unless the file names that", async () => {
      const containers = () => world.machines[0]!.engine.running();
      const before = containers();
      publish("b", "a");
      await deploy();
      assert.deepEqual([digests(), containers()], ["aaaa", before]);
      useDatabase(`db@${published[1]?.digest}`);
      await deploy();
      assert.equal(digests(), "aaab");
    });
  });

  it("restart names the mounted files that differ from the deployed ones", async () => {
    const paths = ["web.conf", "src/a", "data/app.db"];
    for (const path of paths) write(path, "1");
    write(
      "compose.yaml",
      'services: {web: {image: app, volumes: ["./web.conf:/c:ro", "./src:/src", "./data:/data"]}}',
    );
    await deploy();
    assert.doesNotMatch(await creel(restart, "--detach"), /WARNING/);
    for (const path of paths) write(path, "2");
    assert.match(
      await creel(restart, "--detach"),
      /without your changes to \.\/web\.conf, \.\/src: .*creel up web/,
    );
    await deploy();
    assert.doesNotMatch(await creel(restart, "--detach", "web"), /WARNING/);
  });
});
