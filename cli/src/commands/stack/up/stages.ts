import { CreelError } from "@creel/shared/errors";
import type { Context } from "../../../context.ts";
import { build } from "./build.ts";
import { inspect } from "./inspect.ts";
import { load } from "./load.ts";
import type { UpOptions } from "./options.ts";
import { plan } from "./plan.ts";
import { ReadAhead } from "./read-ahead.ts";
import { submit } from "./submit.ts";

/** Deploys the `named` services, or all. Each stage is the file of its name, and only `submit` changes a service. */
export async function runUp(context: Context, named: string[], o: UpOptions): Promise<void> {
  const readAhead = new ReadAhead();
  void readAhead.start(context, named, o);
  await runStages(context, named, { ...o, readAhead }).finally(() => readAhead.cancel());
}

async function runStages(context: Context, named: string[], o: UpOptions): Promise<void> {
  const project = await load(context, named, o);
  const { outcome = {} } = o;
  outcome.stack = project.name;
  const cluster = await inspect(context, project, o);
  if (cluster === "already migrated") {
    outcome.isUnchanged = !outcome.deployment;
    return;
  }
  const release = await build(context, project, cluster, o).catch((error: Error) => {
    if (!o.isPlan && error instanceof CreelError)
      error.message += `\nNothing was deployed, so stack ${project.name} is unchanged. Fix the error and run this command again.`;
    throw error;
  });
  const planned = await plan(context, project, cluster, release, o);
  await submit(context, project, cluster, planned, o);
}
