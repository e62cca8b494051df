// Releases by the workflows that `creel init` writes.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { type Ci, CiRunner } from "../../src/clients/ci-runner.ts";
import { PRODUCTION, Violation, type World } from "../world.ts";

/** Pushes two commits through staging to production. Each must be served, and be the last one in the history. */
export async function pushTwice(world: World, ci: Ci): Promise<void> {
  let runner: CiRunner | undefined;
  let deployers: string[] | undefined;
  for (let push = 0; push < 2; push++) {
    const { dir, version, write } = await world.checkOut();
    // With `image` beside `build`, a plain `creel up` would keep the first commit's image.
    const compose = readFileSync(join(dir, "compose.yaml"), "utf8");
    write("compose.yaml", compose.replace(/^( +)build:/m, `$1image: ${world.app.name}_app:latest\n$&`));
    const told = await world.ok(["init", `--ci=${ci}`]);
    runner ??= new CiRunner(ci, world.lab, dir, world.node());
    deployers ??= await runner.addDeployers(told);
    const commit = runner.commit(`Release ${version}`);
    world.timeline.print(`  push ${commit}`);
    world.audience.expected = undefined;
    await runner.run("deploy").catch((error: Error) => {
      throw new Violation(
        "exit codes",
        `the workflow failed: ${error.message.split("\n").slice(-12).join("\n")}`,
      );
    });
    world.deployed.push(version);
    world.expectVersion();
    await world.served();
    const [last] = (await world.ok(["stack", "history", PRODUCTION, "--format={{.Commit}}"])).split("\n");
    if (last !== commit) world.report("exit codes", [`the history shows "${last}" instead of "${commit}"`]);
  }
  await world.ok(["down", "--environment=staging", "--volumes", "--yes"]);
  for (const name of deployers ?? []) await world.ok(["user", "rm", name]);
}
