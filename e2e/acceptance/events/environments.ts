// Staging and previews, which are created and removed alongside production.
import { processIds } from "../../src/faults/faults.ts";
import type { Site } from "../application.ts";
import { changes } from "../invariants.ts";
import { Violation, type World } from "../world.ts";
import { rotateSecret } from "./releases.ts";

/** Written to every environment except production. */
const FOREIGN_TOKEN = "token0x";

async function fingerprint({ app, lab, production }: World): Promise<Record<string, string>> {
  const found: Record<string, string> = {};
  for (const node of lab.nodes)
    for (const [name, pid] of await processIds(lab, node.name))
      if (name.startsWith(`/${app.name}_`)) found[`container ${name.slice(1)}`] = `process ${pid}`;
  found.secret = await production.exec(app.secret.service, "cat", `/run/secrets/${app.secret.name}`);
  for (const [volume, tokens] of Object.entries(await app.read(production)))
    if (tokens.includes(FOREIGN_TOKEN)) found[`foreign data in ${volume}`] = FOREIGN_TOKEN;
  return found;
}

/** Reports whatever `work` changes in production. */
export async function isolated(world: World, work: () => Promise<void>): Promise<void> {
  const before = await fingerprint(world);
  try {
    await work();
  } finally {
    world.report("isolation", changes(before, await fingerprint(world)));
  }
}

/** Deploys a new release beside production, and uses it. */
async function tryOut(world: World, name: string, target: string, ci = false): Promise<Site> {
  const { app } = world;
  const { version } = await world.checkOut();
  await world.ok(["up", ...world.flags(target)], { ci });
  const site = world.site(`${name}.${app.name}.internal`, target);
  const visitor = site.visitor();
  try {
    await app.setUp?.(site);
    await app.logIn?.(visitor);
    const served = await app.view(visitor);
    if (served !== (app.shownVersion?.(version) ?? version))
      world.report("exit codes", [`${name} serves version ${served} instead of ${version}`]);
    await app.write(visitor, FOREIGN_TOKEN);
    const stored = new Set(Object.values(await app.read(site)).flat());
    if (world.audience.ledger.some(({ token }) => stored.has(token)))
      world.report("isolation", [`${name} has production's data`]);
  } catch (error) {
    throw new Violation("visitors", `${name}: ${(error as Error).message}`);
  } finally {
    visitor.close();
  }
  return site;
}

/** Refers to staging's secret and volume by short names, which also exist in production. */
export function staging(world: World): Promise<void> {
  const target = "--environment=staging";
  return isolated(world, async () => {
    const site = await tryOut(world, "staging", target);
    await rotateSecret(world, site, target);
    for (const { volume } of world.app.databases)
      for (const verb of ["run", "restore"]) await world.ok(["backup", verb, target, volume]);
    await world.ok(["down", target, "--volumes", "--yes"]);
  });
}

export function preview(world: World, ci = false): Promise<void> {
  const target = "--preview=pr-1";
  return isolated(world, async () => {
    try {
      await tryOut(world, "pr-1", target, ci);
    } finally {
      await world.ok(["down", target], { ci });
    }
  });
}
