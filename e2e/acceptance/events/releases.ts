// Deployments to production.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { until } from "../../src/wait.ts";
import type { BadRelease } from "../application.ts";
import { withBrowser } from "../browser.ts";
import { GROWTH_SAMPLES } from "../invariants.ts";
import { PRODUCTION, Violation, type World } from "../world.ts";

export async function release(world: World, ci = false): Promise<void> {
  const { version } = await world.checkOut();
  await withBrowser(world, () => world.deploy(version, ["up", ...world.flags()], { ci }));
}

/** The release must be rejected or get a warning. Then the team reverts its commit. */
export async function badRelease(world: World, bad: BadRelease, ci = false): Promise<void> {
  bad.apply(await world.checkOut(), world.version);
  await withBrowser(world, async () => {
    world.audience.expected = undefined;
    const { code, stdout, stderr } = await world.creel(["up", ...world.flags()], { ci });
    if (code !== 0 && bad.stops) {
      if (!bad.stops.test(stdout + stderr)) world.report("exit codes", [`up did not stop with ${bad.stops}`]);
    } else if (code !== 0) {
      world.expectVersion();
      await world.served();
    } else if (!bad.warning?.test(stdout + stderr)) {
      world.report("exit codes", [`the bad release exited with 0${bad.warning ? " and no warning" : ""}`]);
    }
    await world.checkOut(world.version);
    await world.deploy(world.version, ["up", ...world.flags()], { ci });
  });
}

export async function rollback(world: World): Promise<void> {
  const before = world.version;
  await world.deploy((await world.checkOut()).version);
  await world.served();
  await withBrowser(world, () => world.deploy(before, ["stack", "rollback", ...world.flags()]));
}

/** A database's tag moves, and then only a variable of another service changes. The database must keep its image. */
export async function newerDatabaseImage(world: World): Promise<void> {
  const image = "keydb:latest";
  const idle = { command: "sleep 100000", stop_signal: "SIGKILL", restart: "always", image };
  const project = new Project(world.lab, "moving-tag");
  project.node = world.node();
  const deploy = async (version: string, ...services: string[]): Promise<string> => {
    await world.publish([await busyboxImage(image, [{ path: "version", content: Buffer.from(version) }])]);
    const db = { ...idle, volumes: ["data:/data"], labels: { "creel.backup": "false" } };
    const web = { ...idle, image: "busybox", environment: { VERSION: version } };
    project.write({ "compose.yaml": JSON.stringify({ services: { db, web }, volumes: { data: {} } }) });
    await project.ok("up", "--probation=0s", ...services);
    return await project.sh("db", "cat /version");
  };
  await world.publish([await busyboxImage()]);
  const first = await deploy(randomBytes(4).toString("hex"));
  if ((await deploy(`${first}.1`)) !== first)
    world.report("data", [`a newer ${image} has started on the data`]);
  if ((await deploy(`${first}.2`, "db")) === first)
    world.report("exit codes", ["up db has kept the old image"]);
  await project.ok("down", "-v", "--force");
}

/** The deployment must complete without its client. */
export async function interruptedRelease(
  world: World,
  killAt = /^Updating service/m,
  meanwhile?: () => Promise<void>,
): Promise<void> {
  const { version } = await world.checkOut();
  world.audience.expected = undefined;
  const { code, stderr } = await world.creel(
    ["up", ...(meanwhile ? world.flags(PRODUCTION, "45s") : world.flags())],
    { killAt },
  );
  assert.equal(code, 128, `the client exited before it could be killed: ${stderr}`);
  await meanwhile?.();
  const completes = async (): Promise<boolean> => {
    const states = await world.ok(["stack", "history", PRODUCTION, "--format={{.State}}"], { quiet: true });
    return states.startsWith("completed");
  };
  await until("the deployment completes", completes, 2 * world.deadlineMs, 5000).catch((error: Error) => {
    throw new Violation("exit codes", error.message);
  });
  world.deployed.push(version);
  world.expectVersion();
}

/** The job runs longer than `up`'s five-minute progress timeout. */
export async function releaseDuringJob(world: World): Promise<void> {
  const seconds = 400;
  const hasFinished = (await world.app.startJob?.(world.production, seconds)) ?? assert.fail("no jobs");
  await world.deploy((await world.checkOut()).version);
  await until("the job finishes", hasFinished, seconds * 1000 + world.deadlineMs, 15_000).catch(
    (error: Error) => world.report("data", [error.message]),
  );
}

/** Runs enough deployments to detect growing resource usage. */
export async function manyReleases(world: World): Promise<void> {
  for (let i = 0; i < GROWTH_SAMPLES; i++)
    await world.deploy((await world.checkOut()).version, ["up", ...world.flags(PRODUCTION, "1s")]);
}

export async function rotateSecret(
  world: World,
  site = world.production,
  target = PRODUCTION,
): Promise<void> {
  const { name, service, use } = world.app.secret;
  const input = randomBytes(32).toString("hex");
  await world.ok(["secret", "rotate", target, name, "--from=-"], { input });
  if ((await site.exec(service, "cat", `/run/secrets/${name}`)) !== input)
    world.report("exit codes", [`${service} does not have the new value of ${name}`]);
  const visitor = site.visitor();
  await use?.(visitor, input).catch((error: Error) =>
    world.report("exit codes", [`the site rejects the new value of ${name}: ${error.message}`]),
  );
  visitor.close();
}
