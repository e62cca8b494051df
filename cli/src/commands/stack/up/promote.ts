// `creel up --from`: promotes the images that another environment runs to the target environment's cluster.
import type { Service } from "@creel/shared/api/services";
import type { Commit } from "@creel/shared/api/stacks";
import { shortCommit } from "@creel/shared/commit";
import { invalid, isCreelError } from "@creel/shared/errors";
import { digestOf, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Context } from "../../../context.ts";
import { buildDifferences } from "../../../environments/build-differences.ts";
import { environmentNamed } from "../../../environments/file.ts";
import { loadEnvironment } from "../../../environments/load.ts";
import {
  checkOneRelease,
  chooseImages,
  type Promotion,
  withoutUndoneCanaries,
} from "../../../environments/promotion.ts";
import { ENVIRONMENTS_FILE } from "../../../project-files.ts";
import type { StackEnvironment } from "../../../stack-environment.ts";
import { contextOf } from "../environment.ts";
import { ImageLookups, type ImageOptions, imageOnManager, tagForStack } from "../images.ts";
import { findServices } from "../objects.ts";
import { workstationOf } from "../workstation.ts";

/** The source or target of a promotion. */
type Side = Pick<Context, "client" | "warn"> & { environment: StackEnvironment };

/**
 * Selects the images for the services in `keys`, and copies those missing from the target cluster. A dry run does not tag them.
 */
export async function promote(
  context: Context,
  stack: LoadedStack,
  keys: string[],
  o: ImageOptions & { from: string; build?: boolean },
): Promise<Promotion> {
  const { environment, client, warn } = context;
  if (!environment) throw invalid("--from needs the environment to deploy: name it with -e");
  if (o.from === environment.name) throw invalid(`--from must name an environment other than ${o.from}`);
  if (o.build || o.pull || o.resolveImage)
    throw invalid(
      `--from uses the images of ${o.from}, so it cannot be combined with --build, --pull or --resolve-image`,
    );
  const other = environmentNamed(o.from, process.cwd());
  const target: Side = { client, warn, environment };
  const source: Side = { client: contextOf(other, context).client, warn, environment: other };
  const { services, commit } = await settledState(source);
  const containers = services.map(({ Spec }) => [Spec.Name, Spec.TaskTemplate.ContainerSpec] as const);
  const images = new Map(containers.map(([name, { Image }]) => [name, Image]));
  const choice = chooseImages({ ...other, images }, environment.stack, stack.model, keys);
  for (const warning of choice.warnings) warn(warning);
  if (choice.built.size > 0) checkBuilds(other, target, stack, [...choice.builders]);
  const localCommit = await workstationOf(context).commitOf(stack.folder);
  if (commit && localCommit && commit.ID !== localCommit.ID)
    warn(
      `WARNING: the images of ${o.from} are from commit ${shortCommit(commit)}, and your compose files from ${shortCommit(localCommit)}`,
    );

  const built: Promotion["built"] = new Map();
  for (const [key, image] of choice.built) {
    const name = withDefaultTag(imageName(environment.stack, key, stack.model.services[key]?.image));
    const id = `${withoutDigest(name)}@${digestOf(image)}`;
    const before = await imageOnManager(client, name);
    await copyImageIfMissing(
      async () => (await imageOnManager(client, id)) !== undefined,
      image,
      source,
      target,
    );
    // An existing tag may be the user's, so it must not become subject to the stack's cleanup.
    const hadTag = before !== undefined && before.Id === (await imageOnManager(client, id))?.Id;
    if (!o.isPlan && !hadTag) await tagForStack(client, id, name, environment.stack);
    built.set(key, { id, inputs: undefined });
  }
  for (const image of new Set(choice.named.values()))
    await copyImageIfMissing(() => isImageAvailable(context, image, o), image, source, target);

  const named = new Map(
    [...choice.named].map(([key, image]) => [clusterName(environment.stack, key), image]),
  );
  // Includes the images of hooks and image mounts.
  const all = containers.flatMap(([, { Image, Mounts }]) => [
    Image,
    ...(Mounts ?? []).flatMap(({ Type, Source }) => (Type === "image" && Source) || []),
  ]);
  const pinned: Promotion["pinned"] = (service, tag) =>
    [named.get(service) ?? "", ...all].find(
      (image) => digestOf(image) && withDefaultTag(withoutDigest(image)) === tag,
    );
  return { built, pinned, commit };
}

/** Refuses images with other build arguments, such as the address of staging's API. Other build settings get a warning. */
function checkBuilds(
  source: StackEnvironment,
  { environment, warn }: Side,
  stack: LoadedStack,
  keys: string[],
): void {
  const { name } = source;
  const irrelevant = environment.irrelevantBuildArgs ?? [];
  const remedy = `To build for ${environment.name}, use --build in place of --from`;
  const override = `List arguments that do not matter under irrelevant_build_args of ${environment.name} in ${ENVIRONMENTS_FILE}`;
  let differences: string[];
  try {
    differences = buildDifferences(loadEnvironment(source, { namesOnly: true }), stack, keys, irrelevant);
  } catch (error) {
    if (!isCreelError(error, "invalid_stack_file")) throw error;
    const problem = `cannot check whether ${name} has the same build settings: ${error.message}`;
    const args = keys.flatMap((key) => Object.keys(stack.model.services[key]?.build?.args ?? {}));
    if (args.some((each) => !irrelevant.includes(each))) throw invalid(`${problem}\n${remedy}. ${override}`);
    warn(`WARNING: ${problem}`);
    return;
  }
  if (differences.length === 0) return;
  const problem = `${name} differs in ${differences.join(", ")}, and its images keep its values. ${remedy}`;
  if (differences.some((path) => path.includes(".build.args."))) throw invalid(`${problem}. ${override}`);
  warn(`WARNING: ${problem}`);
}

/** Fetches an environment's services and commit. Throws if it may run mixed versions. */
async function settledState({
  client,
  environment: { name, stack },
}: Side): Promise<{ services: Service[]; commit: Commit | undefined }> {
  const deployments = () => client.call("GET /creel/deployments", { query: { stack } });
  const earlier = await deployments();
  const all = await findServices(client, stack, []);
  const { history, services } = withoutUndoneCanaries(await deployments(), all);
  // a canary that ended while the services were read may have been among them
  const [before] = withoutUndoneCanaries(earlier, all).history;
  if (all.length === 0) throw invalid(`${name} is not deployed: run creel up -e ${name} first`);
  checkOneRelease(name, history, before);
  const unsettled = services.find(({ UpdateStatus }) =>
    /^(updating|rollback_started)$|paused$/.test(UpdateStatus?.State ?? ""),
  );
  if (unsettled)
    throw invalid(
      `the update of ${unsettled.Spec.Name} has not finished: see creel -e ${name} why ${unsettled.Spec.Name}`,
    );
  return { services, commit: history[0]?.Commit };
}

/** Whether a node or the registry has the image. */
async function isImageAvailable(context: Context, image: string, o: ImageOptions): Promise<boolean> {
  return "pinned" in (await new ImageLookups(context, [], o).resolve(image, "missing"));
}

/** Streams an image from the source manager to the target through this machine, unless the target has it. */
async function copyImageIfMissing(
  isPresent: () => Promise<boolean>,
  image: string,
  source: Side,
  target: Side,
): Promise<void> {
  if (await isPresent()) return;
  const [from, to] = [source.environment, target.environment];
  const fail = (cause: string) => invalid(`cannot copy ${image} from ${from.name} to ${to.name}: ${cause}`);
  target.warn(`Copying ${withoutDigest(image)} from ${from.name}`);
  const body = await source.client
    .open("GET /creel/stacks/:name/image", { params: { name: from.stack }, query: { image } })
    .catch((error: Error) => Promise.reject(fail(error.message)));
  try {
    for await (const line of target.client.lines("POST /images/load", { query: { quiet: true }, body }))
      if (line.error !== undefined) throw fail(line.error);
  } finally {
    body.destroy();
  }
  if (!(await isPresent()))
    throw fail("the copy has a different digest: push the image to a registry that both clusters can reach");
}
