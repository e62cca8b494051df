import { CreelError, invalid } from "@creel/shared/errors";
import type { Context } from "../../../context.ts";
import { fromDocker, type PreparedProject } from "../docker/migrate.ts";
import { build } from "./build.ts";
import { inspect } from "./inspect.ts";
import { load } from "./load.ts";
import type { UpOptions } from "./options.ts";
import { plan } from "./plan.ts";
import { ReadAhead } from "./read-ahead.ts";
import { submit } from "./submit.ts";
import { NO_INLINING, sendValues } from "./values.ts";

/**
 * Deploys the `named` services, or all, in five stages with a file each: load, inspect, build, plan and submit. Only submit
 * changes services. With `--from-docker`, a migration runs in its place.
 */
export async function runUp(context: Context, named: string[], o: UpOptions): Promise<void> {
  if (o.canary !== undefined && context.environment?.preview)
    throw invalid("--canary cannot be combined with --preview: a preview has no visitors to divide");
  const readAhead = new ReadAhead();
  void readAhead.start(context, named, o);
  await runStages(context, named, { ...o, readAhead }).finally(() => readAhead.cancel());
}

async function runStages(context: Context, named: string[], o: UpOptions): Promise<void> {
  const project = await load(context, named, o);
  const { outcome = {} } = o;
  const { model, unusedValues, unpublished } = project.stack;
  outcome.stack = project.name;
  outcome.unpublished = unpublished;
  outcome.onHostNetwork = Object.keys(model.services).filter(
    (key) => model.services[key]?.network_mode === "host",
  );
  if (named.length === 0) outcome.unusedValues = unusedValues;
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
  const { takeover } = cluster;
  if (!takeover) return await submit(context, project, cluster, planned, o);
  const prepare = (name: string): Promise<PreparedProject> =>
    prepareConnected(context, name, o).catch((error: Error) => {
      error.message = `connected project ${name}: ${error.message}`;
      throw error;
    });
  const body = { ...planned.body, Values: await sendValues(context, planned.prepared.values) };
  await fromDocker(context, { ...planned, body, name: project.name, takeover }, prepare, {
    ...o,
    json: o.json && o.isPlan,
  });
}

/**
 * Runs the stages up to plan for a connected project in the same migration. Options that select files or services do not apply.
 */
async function prepareConnected(given: Context, name: string, options: UpOptions): Promise<PreparedProject> {
  const context = { ...given, environment: undefined };
  const { dockerNode, isPlan, json, quiet, timeout, probation, strict, withRegistryAuth } = options;
  const o: UpOptions = {
    ...{ dockerNode, isPlan, json, quiet, timeout, probation, strict, withRegistryAuth },
    ...{ project: name, fromDocker: true, filesOnNode: true },
  };
  const project = await load(context, [], o);
  const cluster = await inspect(context, project, o);
  if (cluster === "already migrated" || !cluster.takeover)
    throw invalid("it runs on both Creel and Docker: stop its containers in Docker");
  const release = await build(context, project, cluster, o);
  const { prepared, body } = await plan(context, project, cluster, release, o);
  // All projects share one request, so upload every value separately to keep it small.
  await sendValues(context, prepared.values, NO_INLINING);
  return { name, prepared, body, takeover: cluster.takeover };
}
