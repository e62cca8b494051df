// Chooses the spec for `creel stack run`: the deployed one, or one built from the compose files.

import type { ServiceSpec } from "@creel/shared/api/services";
import type { StackSource } from "@creel/shared/api/stack-records";
import { isOpen } from "@creel/shared/canary-texts";
import { refuseDroppedIsolation } from "@creel/shared/dropped-isolation";
import { placeholdersIn } from "@creel/shared/env-placeholders";
import { invalid } from "@creel/shared/errors";
import { withoutDigest } from "@creel/shared/image-reference";
import { factsIn } from "@creel/shared/service-facts";
import { clusterName } from "../../compose/convert/names.ts";
import { IMAGE } from "../../compose/convert/specs.ts";
import { escapeUnlessTemplate } from "../../compose/convert/text.ts";
import { withDependencies } from "../../compose/dependencies.ts";
import { withIds } from "../../compose/existing.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Service } from "../../compose/model.ts";
import type { Context } from "../../context.ts";
import { author } from "./author.ts";
import { loadWithEnv } from "./env-values.ts";
import { type FileOptions, projectOf, targetOf } from "./files.ts";
import { followDeployment } from "./follow.ts";
import type { ImageOptions } from "./images.ts";
import { type LossOptions, sendAcceptingLosses } from "./losses.ts";
import { fetchObjects, stackFilter } from "./objects.ts";
import type { PreparedDeployment } from "./prepared.ts";
import { openPreview, previewBody } from "./preview.ts";
import { confirmSummary, describeCluster, headingOf, recordOf, sourceOf, summaryOf } from "./summary.ts";
import { resolveImages } from "./up/build.ts";
import { convert } from "./up/convert.ts";
import { inspectServices, queryNodePaths } from "./up/inspect.ts";
import { sendValues } from "./up/values.ts";

/** The options that choose the spec. */
export type RunSpecOptions = FileOptions &
  LossOptions &
  Pick<ImageOptions, "pull"> & { build?: boolean; deps?: boolean };

/**
 * Loads the compose files if they define service `key`. Returns undefined with `--project` alone, which may name a stack
 * unrelated to this directory.
 */
export async function filesInUse(
  context: Context,
  key: string,
  o: FileOptions,
): Promise<LoadedStack | undefined> {
  if (o.project !== undefined && !o.file && !o.projectDirectory) return undefined;
  const files = await loadWithEnv(context, o, { namesOnly: true, profiles: ["*"] });
  return Object.hasOwn(files.model.services, key) ? files : undefined;
}

/**
 * Returns the deployed spec. Builds one from the files if the service is not deployed, if its image differs, or with `--build`
 * or `--pull`.
 */
export async function specToRun(
  context: Context,
  key: string,
  declared: Service | undefined,
  o: RunSpecOptions,
): Promise<ServiceSpec> {
  const stack = await projectOf(context, o);
  const services = await context.client.call("GET /services", { query: stackFilter(stack) });
  const deployed = services.find(({ Spec }) => [clusterName(stack, key), key].includes(Spec.Name))?.Spec;
  const image = deployed?.Labels?.[IMAGE];
  if (deployed && declared?.image && image && declared.image !== image)
    context.warn(
      `Running image ${declared.image} from the Compose file; service ${deployed.Name} runs ${image}`,
    );
  else if (deployed && !o.build && !o.pull) {
    warnOfVariables(context, deployed, declared);
    return deployed;
  }
  const existing = services.map(({ Spec }) => Spec.Name);
  return await specOfFiles(context, stack, key, existing, o);
}

/** Local values are not applied implicitly: this machine's `.env` may point to a different database. */
function warnOfVariables({ warn }: Context, { Name, TaskTemplate }: ServiceSpec, declared?: Service): void {
  const differing = Object.entries(declared?.environment ?? {}).filter(
    ([name, value]) =>
      value !== null &&
      placeholdersIn(value).length === 0 &&
      !TaskTemplate.ContainerSpec.Env?.includes(escapeUnlessTemplate(`${name}=${value}`)),
  );
  if (differing.length > 0)
    warn(
      `Running with the deployed variables of service ${Name}; the Compose file differs in ${differing.map(([name]) => name).join(", ")}: to use its values, add --build`,
    );
}

async function specOfFiles(
  context: Context,
  stack: string,
  key: string,
  existing: string[],
  o: RunSpecOptions,
): Promise<ServiceSpec> {
  const files = await loadWithEnv(context, o, { services: [key] });
  const paths = await queryNodePaths(context, stack, files);
  const missing = [...(o.deps === false ? [] : withDependencies([key], files.model.services))].filter(
    (each) => each !== key && !existing.includes(clusterName(stack, each)),
  );
  await openPreview(context, stack, files);
  const options = { quiet: true, build: o.build, pull: o.pull };
  const selection = { name: stack, stack: files, keys: [key, ...missing] };
  const objects = await fetchObjects(context.client, stack);
  const cluster = await inspectServices(context, selection, { paths, objects });
  const images = await resolveImages(context, selection, cluster, options);
  const prepared = await convert(context, selection, cluster, images);
  const [own] = prepared.services;
  if (!own) throw invalid(`the stack has no service ${key}`);
  // The managers check this only for deployments.
  if (!existing.includes(own.Spec.Name)) {
    const wanted = (own.DroppedIsolation ?? []).map(({ Key, Warning }) => ({ key: Key, warning: Warning }));
    refuseDroppedIsolation([{ service: own.Spec.Name, wanted, running: [] }]);
  }
  await deployMissing(context, stack, own.Spec.Name, prepared, sourceOf(files, context), o);
  const { ContainerSpec: container, Placement: placement = {} } = own.Spec.TaskTemplate;
  // No deployment may have recorded where the task's directories are.
  for (const { users, record } of cluster.resolvedPaths.values())
    if (users.includes(key) && record.Kind === "data" && record.NodeIDs?.length === 1)
      placement.Constraints = [...(placement.Constraints ?? []), `node.id==${record.NodeIDs[0]}`];
  if (own.ImageID) container.Image = await prepared.lookups.pinBuilt(withoutDigest(container.Image));
  const parts = (container.SentFiles ?? []).flatMap(({ Parts }) => Parts);
  for (const id of prepared.values.keys()) if (!parts.includes(id)) prepared.values.delete(id);
  await sendValues(context, prepared.values, 0);
  return withIds(own.Spec, await fetchObjects(context.client, stack)) as unknown as ServiceSpec;
}

/** Deploys the task's missing dependencies, networks, secrets and configs. Existing objects are not updated. */
async function deployMissing(
  context: Context,
  stack: string,
  own: string,
  prepared: PreparedDeployment,
  source: StackSource,
  o: LossOptions,
): Promise<void> {
  const { body, objects, values } = prepared;
  const lacking = <T extends { Name?: string | null }>(all: T[] | null | undefined, names: string[]): T[] =>
    (all ?? []).filter(({ Name }) => !names.includes(Name ?? ""));
  const namesOf = (all: { Spec: { Name: string } }[]) => all.map(({ Spec }) => Spec.Name);
  const missing = {
    Services: body.Services.filter(
      ({ Spec }) => Spec.Name !== own && factsIn(Spec.Labels).preStartOf !== own,
    ),
    Networks: lacking(
      body.Networks,
      objects.networks.map(({ Name }) => Name),
    ),
    Secrets: lacking(body.Secrets, namesOf(objects.secrets)),
    Configs: lacking(body.Configs, namesOf(objects.configs)),
  };
  if (Object.values(missing).every((each) => each.length === 0)) return;
  const history = await context.client.call("GET /creel/deployments", { query: { stack } });
  if (history.some(({ Canary }) => isOpen(Canary)))
    throw invalid(
      `the task needs a service, network, secret or config that stack ${stack} lacks, and deploying it would replace the stack's canary: promote that or roll it back first`,
    );
  const services = prepared.services.filter(({ Spec }) =>
    missing.Services.some((each) => each.Spec === Spec),
  );
  const summary = summaryOf(stack, { ...prepared, services, body: { ...body, Partial: true } }, source, []);
  await confirmSummary(context, headingOf(stack, await describeCluster(context.client), source), summary, {});
  const params = { name: stack };
  const request = {
    ...body,
    ...missing,
    Partial: true,
    Target: targetOf(context, { project: stack }),
    Record: recordOf(prepared, source),
    Values: await sendValues(context, values),
    Author: author(),
    Preview: previewBody(context, { isOpen: true }),
  };
  const { Deployment, Warnings } = await sendAcceptingLosses(
    context,
    (AcceptLosses) =>
      context.client.call("POST /creel/stacks/:name/deploy", { params, body: { ...request, AcceptLosses } }),
    () => context.client.call("POST /creel/stacks/:name/plan", { params, body: request }),
    o,
  );
  // Stdout is reserved for the task's output.
  for (const warning of Warnings) context.warn(warning);
  for (const { Kind, Name } of Deployment.Changes) context.warn(`Creating ${Kind} ${Name}`);
  await followDeployment({ ...context, print: context.warn }, Deployment, { quiet: true });
}
