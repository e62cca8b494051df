import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { World } from "../src/world.ts";
import { type Program, Programs } from "./programs.ts";
import {
  BAD_DEPLOYMENTS,
  BAD_UPDATES,
  GOOD_DEPLOYMENTS,
  GOOD_UPDATES,
  type Release,
} from "./release-table.ts";
import { allowDeployments, runRelease } from "./releases.ts";

describe("releases, with the real commands:", function () {
  this.timeout(120_000);
  let world: World;
  let programs: Programs;
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-release-"));
  });
  afterEach(() => {
    world.end();
    rmSync(dir, { recursive: true });
  });

  async function start(table: Record<string, Program>): Promise<void> {
    world = new World(1, { managers: 1, workers: 1 }, 10_000);
    allowDeployments(world);
    programs = new Programs(world, table);
    await world.setUp();
  }

  const creel = (line: string) => runRelease(world, line);

  async function expect(release: Omit<Release, "old">, line: string): Promise<void> {
    const { runs = { web: "new" }, seconds = [0, Infinity], says = /^/, staysOpen } = release;
    const began = world.time.now;
    let closedAt: number | undefined;
    const watch = (): void => {
      if (staysOpen && !programs.isOpen(staysOpen)) closedAt ??= (world.time.now - began) / 1000;
      world.time.after(250, watch);
    };
    watch();
    const { status, output } = await creel(line);
    const took = (world.time.now - began) / 1000;
    await world.advance(180_000);
    assert.equal(status, release.status, output);
    assert.match(output, says);
    assert.ok(took >= seconds[0] && took <= seconds[1], `it took ${took} s\n${output}`);
    assert.equal(closedAt, undefined, `nothing listened after ${closedAt} s`);
    for (const [service, images] of Object.entries(runs))
      assert.equal(programs.running(service), images, output);
    if (Object.values(runs).every((each) => each !== "old"))
      assert.deepEqual(
        programs.runs.filter(({ wasInterrupted }) => wasInterrupted),
        [],
      );
  }

  for (const [kind, releases] of Object.entries({ "good updates": GOOD_UPDATES, "bad updates": BAD_UPDATES }))
    describe(kind, () => {
      for (const { create, command = "service update --image app:new web", old, ...release } of releases)
        it(release.title, async () => {
          await start({ old, new: release.next });
          const spec = NetworkSpec.fromPartial({ name: "back" });
          await world.waitFor(
            world.leader()!.control({ kind: { $case: "createNetwork", value: { spec } } }),
            10_000,
          );
          assert.equal((await creel(`service create -q --name web ${create} app:old`)).status, 0);
          await world.advance(1000 * Math.max(0, ...Object.values(old.opens ?? {})) + 5_000);
          const node = world.machines.find(({ engine }) => engine.running().length > 0)!.name;
          await expect(release, command.replace("NODE", node).replace("service update", "service update -q"));
        });
    });

  for (const [kind, releases] of Object.entries({
    "good deployments": GOOD_DEPLOYMENTS,
    "bad deployments": BAD_DEPLOYMENTS,
  }))
    describe(kind, () => {
      for (const { services, options = "", old, others, ...release } of releases)
        it(release.title, async () => {
          await start({ old: old ?? {}, new: release.next, ...others });
          const file = join(dir, "compose.yaml");
          const deploy = (image: string): string => {
            const text = services.replaceAll("$image", `app:${image}`);
            writeFileSync(file, `services: {${text}}\nvolumes: {data: {}}`);
            return `stack up -p shop -f ${file} --yes ${options}`.trim();
          };
          if (old) assert.equal((await creel(deploy("old"))).status, 0);
          await expect(release, deploy("new"));
        });
    });
});
