// Fails each external call of a command in turn. worker/test/failed-calls.system.test.ts does the same for a node's
// part of backups.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { CreelError, toGrpc, unary } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NodeStacksService, PathList } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ResolveReply, type ResolveRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { unavailableEngine } from "../../api/test/support.ts";
import type { DefineCommand } from "../../cli/src/command.ts";
import { down } from "../../cli/src/commands/stack/down.ts";
import { up } from "../../cli/src/commands/stack/up/command.ts";
import { Faults } from "../../worker/test/faults.ts";
import { VolumeSteps } from "../src/volume-steps.ts";
import { World } from "../src/world.ts";
import { runCommand, type Surroundings } from "./commands.ts";

const IMAGE = ResolveReply.fromPartial({
  mediaType: "application/vnd.oci.image.index.v1+json",
  digest: `sha256:${"a".repeat(64)}`,
  volumes: ["/var/lib/data/"],
});

const PROJECTS = {
  "data in an image's VOLUME": "db: {image: db}",
  "a VOLUME that another service shares": "db: {image: db}\n  dump: {image: tool, volumes_from: [db]}",
  "a VOLUME that a hook fills": "db: {image: db, pre_start: [{command: [init]}]}",
  "an image as a mount": "web: {image: app, volumes: [{type: image, source: assets, target: /assets}]}",
  "volumes and paths": 'db: {image: db, volumes: ["data:/a", /b, "./new:/c", "/srv/db:/d"]}',
};

describe("when outside calls fail,", () => {
  let world: World;
  let steps: VolumeSteps;
  let dir: string;
  let faults: Faults;
  let nodesHaveImages: boolean;

  async function respond<T>(name: "registry" | "engine", reply: T): Promise<T> {
    if (!faults.strikes(name)) return reply;
    throw name === "engine"
      ? new CreelError("engine_unavailable", { socket: "engine.sock" })
      : new CreelError("registry_rate_limited", { message: "too many requests" });
  }
  const engine = {
    images: {
      resolve: ({ withConfig }: ResolveRequest) =>
        respond("registry", withConfig ? IMAGE : { ...IMAGE, volumes: [] }),
    },
    networks: { list: () => respond("engine", { networks: [] }) },
    volumes: { inspect: () => respond("engine", { scope: "local" }) },
  };
  const surroundings: Surroundings = {
    engine: Object.setPrototypeOf(engine, unavailableEngine),
    async findImages() {
      if (faults.strikes("node: find")) return { found: [], silent: ["m2"] };
      const image = { node: "m2", image: IMAGE, since: 0, tagged: false, pulled: true, onWorker: false };
      return { found: nodesHaveImages ? [image] : [], silent: [] };
    },
  };

  beforeEach(async () => {
    dir = mkdtempSync(join(tmpdir(), "creel-project-"));
    writeFileSync(join(dir, "db.conf"), "fsync = on");
    faults = new Faults();
    nodesHaveImages = false;
    world = new World(1, { managers: 1, workers: 1 });
    steps = new VolumeSteps(world);
    for (const { engine } of world.machines)
      engine.onStart = ({ id, name }) => {
        if (name.includes("pre-start")) world.time.after(500, () => engine.exit(id, 0));
      };
    const { onListen } = world.rpc;
    world.rpc.onListen = (server) => {
      onListen(server);
      const roles = [NodeRole.NODE_ROLE_MANAGER];
      const paths = server.process.machine === world.machines[1]?.name ? ["/srv/db"] : [];
      const handlers = {
        findPaths: unary(async () => PathList.fromPartial({ paths })),
        keepImages: unary(async () => ({ missing: [] })),
      };
      server.add(NodeStacksService, handlers, { findPaths: roles, keepImages: roles });
      const handle = server.handle.bind(server);
      server.handle = (path, request, reject, callback) =>
        /Stack|NodeVolumes/.test(path) && faults.strikes(`${server.process.machine}: ${path}`)
          ? reject(toGrpc(new CreelError("remote_unreachable", { addr: "node", message: "reset" })))
          : handle(path, request, reject, callback);
    };
    await world.setUp();
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  const useProject = (services: string): void =>
    writeFileSync(join(dir, "compose.yaml"), `name: shop\nservices:\n  ${services}\nvolumes: {data: {}}`);
  /** Returns the command's error, or "". */
  async function creel(command: DefineCommand, ...args: string[]): Promise<string> {
    const all = ["-f", join(dir, "compose.yaml"), ...args];
    const running = runCommand(world, world.machines[0] ?? assert.fail(), command, all, surroundings);
    const result = await world.waitFor(
      running.then(() => "", String),
      3_600_000,
    );
    await world.advance(8_000);
    return result ?? assert.fail(world.failure ?? "the command did not end");
  }
  const deploy = (...args: string[]) => creel(up, "--detach", "--yes", "--probation", "0s", ...args);
  const services = () => world.view()?.services() ?? [];
  const mounts = () =>
    Object.fromEntries(
      services().map(({ spec }) => [
        spec.name,
        spec.task.container.mounts.map(({ type, source, target }) => `${type} ${source} ${target}`),
      ]),
    );
  const state = () => ({
    mounts: mounts(),
    tasks: services().map(({ spec }) => spec.task),
    machines: world.machines.map(({ engine }) => [engine.running(), [...engine.volumes]]),
  });

  for (const [title, project] of Object.entries(PROJECTS)) {
    const isQuick = /^data|paths$/.test(title);

    it(`an unchanged up changes nothing: ${title}`, async () => {
      useProject(project);
      assert.equal(await deploy(), "");
      await world.advance(60_000);
      assert.ok(world.machines.some(({ engine }) => engine.running().length > 0 && engine.volumes.size > 0));
      const before = structuredClone(state());
      for (nodesHaveImages of [false, true])
        await faults.inTurn(async (fault) => {
          const error = await deploy();
          assert.deepEqual(state(), before, fault);
          if (!fault.startsWith("engine")) assert.equal(error, "", fault);
        });
    });

    it(`up after down fails or has the same volumes: ${title}${isQuick ? "" : " [long]"}`, async () => {
      useProject(project);
      await deploy();
      const volumes = () =>
        Object.values(mounts()).flatMap((all) => all.filter((each) => !/^image/.test(each)));
      const before = volumes().sort();
      await creel(down);
      await faults.inTurn(async (fault) => {
        const error = await deploy();
        faults.end();
        if (fault === "none") assert.equal(error, "");
        assert.deepEqual(volumes().sort(), error ? [] : before, fault);
        await creel(down);
      });
    });
  }

  it("the first up fails or mounts the path that a node has", async () => {
    useProject('db: {image: db, volumes: ["/srv/db:/var/lib/data"]}');
    faults.failAll(`${world.machines[1]?.name}: ${NodeStacksService.findPaths.path}`);
    assert.match(await deploy(), /did not respond, and may have it/);
    faults.end();
    assert.equal(await deploy(), "");
    assert.deepEqual(mounts(), { shop_db: ["bind /srv/db /var/lib/data"] });
  });

  it("up deploys an image that it cannot look up, unless data depends on its volumes", async () => {
    faults.failAll("registry");
    useProject('db: {image: db, volumes: ["data:/a", /b, "./new:/c"]}');
    assert.equal(await deploy(), "");
    await creel(down);
    assert.equal(await deploy(), "");
    useProject('db: {image: db, volumes: ["data:/a", /b, "./new:/c"]}\n  web: {image: app}');
    assert.equal(await deploy(), "");
    useProject("new: {image: db}\n  dump: {image: tool, volumes_from: [new]}");
    assert.match(await deploy(), /new: .*VOLUME.*--resolve-image never/);
    assert.equal(await deploy("--resolve-image", "never"), "");
  });

  for (const kind of ["backup", "prune"] as const)
    it(`a ${kind} fails or does its work, and the data stays`, async () => {
      useProject('db: {image: db, volumes: ["data:/a"]}');
      await deploy();
      const { backups } = world.machines[0]?.manager?.features ?? assert.fail();
      await world.waitFor(backups.init({ Repository: "/backups", Password: "secret" }), 60_000);
      await world.waitFor(backups.run("backup", []), 60_000);
      await world.advance(120_000);
      const before = structuredClone(state());
      const home = world.machines.find(({ engine }) => engine.volumes.has("shop_data"))?.name;
      let writes = 0;
      await faults.inTurn(async (fault) => {
        steps.contents.set(`${home}/shop_data`, ++writes);
        const started = await world.waitFor(backups.run(kind, []), 60_000);
        await world.advance(180_000);
        const phases = started?.Operations.map(({ ID }) => world.view()?.of(OPERATIONS).get(ID)?.phase) ?? [];
        const hasSucceeded = phases.every((phase) => phase === Phase.PHASE_SUCCEEDED);
        assert.ok(hasSucceeded || fault !== "none", String(phases));
        const records = world.view()?.list(BACKUP_RECORDS) ?? [];
        assert.equal(
          records.some(({ failure }) => failure),
          !hasSucceeded,
          fault,
        );
        const last = records.find(({ id }) => id === "shop_data")?.last;
        const stored = steps.snapshots.find(({ id }) => id === last?.id) ?? assert.fail(fault);
        if (hasSucceeded && kind === "backup") assert.equal(stored.content, writes, fault);
        assert.deepEqual(state(), before, fault);
      });
    });
});
