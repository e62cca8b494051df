import type { DeployBody } from "@creel/shared/api/stacks";
import { labelsFor } from "@creel/shared/service-facts";
import { clusterName } from "../../../compose/convert/names.ts";
import { localProxyWarnings } from "../../../compose/proxies.ts";
import type { Context } from "../../../context.ts";
import { author } from "../author.ts";
import { targetOf } from "../files.ts";
import type { PreparedDeployment } from "../prepared.ts";
import { previewBody } from "../preview.ts";
import { recordOf, type Summary, summaryOf } from "../summary.ts";
import { fixedAddressWarnings, movingNameWarnings } from "./addresses.ts";
import type { Release } from "./build.ts";
import { commitToRecord } from "./commit.ts";
import { convert } from "./convert.ts";
import type { Inspection } from "./inspect.ts";
import type { Project } from "./load.ts";
import type { UpOptions } from "./options.ts";
import { checkOrphans, orphansOf, pruneFields } from "./orphans.ts";

/** A deployment request, and the summary to show before it is sent. */
export interface Plan {
  prepared: PreparedDeployment;
  /** Excludes `Values`, which may need separate uploads. */
  body: DeployBody;
  summary: Summary;
}

/** The plan stage of `up`: assembles the request and compares it with the deployed stack. */
export async function plan(
  context: Context,
  project: Project,
  cluster: Inspection,
  release: Release,
  o: UpOptions,
): Promise<Plan> {
  const { name, stack, keys, named, prune, source } = project;
  const prepared = await convert(context, project, cluster, release, o);
  // These warnings do not apply to a migration, which keeps a proxy and its sites on one node.
  if (cluster.paths.Nodes.length > 1 && !cluster.takeover)
    for (const warning of localProxyWarnings(stack.model, keys)) context.warn(warning);
  for (const warning of [
    ...fixedAddressWarnings(prepared),
    ...movingNameWarnings(name, stack, prepared.services),
  ])
    context.warn(`WARNING: ${warning}`);
  recordKeptName(project, prepared, o);
  const removed = prune ? orphansOf(name, stack, prepared).map(({ Name }) => Name) : [];
  const ExternalVolumes = Object.entries(stack.model.volumes).flatMap(([key, volume]) =>
    volume.external ? (volume.name ?? key) : [],
  );
  const summary = summaryOf(
    name,
    prepared,
    source,
    removed,
    prune ? [] : checkOrphans(context, name, stack, prepared),
  );
  const requested = named.length > 0 ? named : keys;
  const recreated = o.forceRecreate ? requested : [];
  const body: DeployBody = {
    ...prepared.body,
    ...(prune && pruneFields(context, name, stack, prepared)),
    Recreate: recreated.map((key) => clusterName(name, key)),
    ExternalVolumes,
    Record: recordOf(prepared, source, o.resetEnvironment),
    Target: targetOf(context, o),
    Timeout: o.timeout,
    Probation: o.probation,
    Now: o.now,
    Canary: o.canary,
    Strict: o.strict,
    AcceptLosses: o.acceptLoss,
    AcceptOutdated: o.acceptRisks,
    Author: author(),
    Commit: cluster.takeover ? undefined : commitToRecord(context, release.commit, prepared.services),
    Preview: previewBody(context, { expires: o.expires, isOpen: !o.isPlan }),
  };
  return { prepared, body, summary };
}

/** If the stack keeps its old name although `.env` sets another, records that in a label for `stackName` to find. */
function recordKeptName(
  { name, stack: { nameInEnvFile } }: Project,
  { services }: PreparedDeployment,
  o: UpOptions,
): void {
  const isChosen = o.project !== undefined || process.env.COMPOSE_PROJECT_NAME;
  if (!nameInEnvFile || nameInEnvFile === name || isChosen) return;
  for (const { Spec } of services) Object.assign(Spec.Labels, labelsFor({ project: nameInEnvFile }));
}
