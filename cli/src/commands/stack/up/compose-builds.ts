import { existsSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { StackPaths } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import { withDefaultTag } from "@creel/shared/image-reference";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Build, FileUse, Model, Service } from "../../../compose/model.ts";
import { originOf } from "../../../compose/problems.ts";
import type { Context } from "../../../context.ts";
import { CONTEXT_URL } from "../../../options/files.ts";
import { type Attachables, findAgent } from "../../build/attachables.ts";
import { sendBuild } from "../../build/build.ts";
import { openContext } from "../../build/context.ts";
import { type ImageLookups, type ImageOptions, tagForStack } from "../images.ts";
import { BuildInputs } from "./build-inputs.ts";
import { BuildNodes } from "./build-node.ts";
import { checkBuildFiles } from "./file-leaks.ts";
import type { ReadAhead } from "./read-ahead.ts";

export interface BuildOptions extends ImageOptions {
  /** If undefined, an image is built unless its tag resolves to one that is not from `up`. */
  build?: boolean;
  quiet?: boolean;
  readAhead?: ReadAhead;
  buildNodes?: StackPaths["BuildNodes"];
}

/** A built image's ID, and the digest of its build inputs if known. */
export interface BuiltImage {
  id: string;
  inputs: string | undefined;
}

/** An entry of `additional_contexts`. For `service:NAME`, `inputs` is the digest of that service's build inputs. */
interface NamedContext {
  name: string;
  where: string;
  inputs: string | undefined;
}

/** Builds the images that the services in `keys` need, on the daemon. Returns them by service key. */
export async function buildImages(
  context: Context,
  name: string,
  stack: LoadedStack,
  keys: string[],
  lookups: ImageLookups,
  o: BuildOptions,
): Promise<Map<string, BuiltImage>> {
  const { services } = stack.model;
  const needed = await Promise.all(
    keys.map((key) => needsBuild(clusterName(name, key), services[key]!, lookups, o)),
  );
  /** Services with identical build settings share one build. */
  const groups = Map.groupBy(
    keys.filter((_, i) => needed[i]),
    (key) => JSON.stringify([services[key]?.build, services[key]?.platform]),
  );
  const builtByKey = new Map<string, BuiltImage>();
  const nodes = new BuildNodes(context, o.buildNodes);
  const pending = new Set<string>();
  /** Builds the image of a service's group, after building the services it uses as contexts. */
  const buildService = async (key: string): Promise<BuiltImage> => {
    const known = builtByKey.get(key);
    if (known) return known;
    const { build, platform } = services[key] ?? {};
    if (!build) throw invalid(`service:${key} is not an active service with a build`);
    if (pending.has(key)) throw invalid(`service:${key} is a circular build dependency`);
    pending.add(key);
    const group = [...groups.values()].find((each) => each.includes(key)) ?? [key];
    const tags = [
      ...new Set([
        ...group.map((each) => imageName(name, each, services[each]!.image)),
        ...(build.tags ?? []),
      ]),
    ];
    try {
      checkBuildFiles(context, stack, build);
      const contexts: NamedContext[] = [];
      for (const [named, where] of Object.entries(build.additional_contexts ?? {})) {
        const other = where.startsWith("service:")
          ? await buildService(where.slice("service:".length))
          : undefined;
        contexts.push({
          name: named,
          where: other ? `docker-image://${other.id}` : where,
          inputs: other?.inputs,
        });
      }
      const built = await nodes.run((target, node) => {
        if (!o.quiet) context.warn(`Building ${group.join(", ")}${node ? ` on ${node}` : ""}`);
        return buildOne(target, { context: stack.folder, ...build }, o.isPlan ? [] : tags, platform, {
          ...o,
          attachables: attachablesOf(build, stack),
          contexts,
        });
      });
      const named = o.isPlan ? [] : group.flatMap((each) => services[each]?.image || []);
      for (const tag of new Set(named)) await tagForStack(context.client, built.id, tag, name);
      for (const each of group) builtByKey.set(each, built);
      return built;
    } catch (error) {
      const path = `services.${group[0]}.build`;
      throw invalid(`${originOf(path, stack.positions)}: ${path}: ${(error as Error).message}`);
    }
  };
  for (const [key] of groups.values()) await buildService(key);
  for (const key of keys) {
    const { image } = services[key]!;
    const built = image && findBuiltImage(image, builtByKey, name, stack.model);
    if (built && !builtByKey.has(key)) builtByKey.set(key, built);
  }
  return builtByKey;
}

/**
 * The services outside `keys` that build an image which those in `keys` run, mount or use in a hook. Without that build, the tag
 * would mean the last one, which may have been rolled back.
 */
export function otherBuilders(stack: string, { services }: Model, keys: string[]): string[] {
  const builders = Object.entries(services).filter(([, { build }]) => build);
  const used = keys.flatMap((key) => {
    const { image, pre_start = [], volumes = [] } = services[key] ?? {};
    return [
      imageName(stack, key, image),
      ...pre_start.flatMap((hook) => hook.image ?? []),
      ...volumes.flatMap(({ type, source }) => (type === "image" && source) || []),
    ];
  });
  const others = used.flatMap((wanted) => {
    const found = builders
      .filter(([key, { image, build }]) =>
        [imageName(stack, key, image), ...(build?.tags ?? [])]
          .map(withDefaultTag)
          .includes(withDefaultTag(wanted)),
      )
      .map(([key]) => key);
    return found.some((key) => keys.includes(key)) ? [] : found.slice(0, 1);
  });
  return [...new Set(others)];
}

/** Finds the build that produced the image with this name. */
export function findBuiltImage(
  image: string,
  built: Map<string, BuiltImage>,
  stack: string,
  { services }: Model,
): BuiltImage | undefined {
  const nameOf = (key: string) => withDefaultTag(imageName(stack, key, services[key]!.image));
  return [...built].find(([key]) => nameOf(key) === withDefaultTag(image))?.[1];
}

async function needsBuild(
  service: string,
  { build, image, pull_policy }: Service,
  lookups: ImageLookups,
  o: BuildOptions,
): Promise<boolean> {
  if (!build || o.build === false) return false;
  if (!image || o.build || pull_policy === "build") return true;
  if (o.resolveImage === "never" || image.includes("@")) return false;
  const tag = withDefaultTag(image);
  const found = await lookups.resolve(tag, pull_policy);
  if ("pinned" in found) return found.isFromUp;
  if (!lookups.isPinned(service, image)) return true;
  // An unreachable registry must not cause a deployed image to be replaced by a local build.
  const local = found.isRefused && (await lookups.onNodes(tag));
  return local && "pinned" in local && local.isFromUp;
}

function attachablesOf({ secrets = [], ssh = {} }: Build, { contents, model }: LoadedStack): Attachables {
  const read = ({ source, target = source }: FileUse): [string, Buffer][] => {
    if (!Object.hasOwn(model.secrets, source) || model.secrets[source]?.external)
      throw invalid(`the secret ${source} needs a file or a variable under the top-level secrets`);
    // A missing value has already caused a warning, and the Dockerfile decides whether the secret is required.
    const data = contents.secrets.get(source);
    return data ? [[target, data]] : [];
  };
  return {
    secrets: new Map(secrets.flatMap(read)),
    agents: new Map(Object.entries(ssh).map(([id, socket]) => findAgent(`${id}=${socket}`))),
  };
}

async function buildOne(
  context: Context,
  build: Build & { context: string },
  tag: string[],
  platform: string | undefined,
  o: BuildOptions & { attachables: Attachables; contexts: NamedContext[] },
): Promise<BuiltImage> {
  const { dockerfile, dockerfile_inline: inline } = build;
  const folder = inline === undefined ? undefined : mkdtempSync(join(tmpdir(), "creel-"));
  const isRemote = CONTEXT_URL.test(build.context);
  const namedFile = dockerfile && !isRemote ? resolve(build.context, dockerfile) : dockerfile;
  const file = folder ? join(folder, "Dockerfile") : namedFile;
  const pairs = (values: Record<string, string | null> = {}) =>
    Object.entries(values).flatMap(([key, value]) => (value === null ? [] : `${key}=${value}`));
  try {
    if (folder) writeFileSync(file!, inline!);
    const expected = file ? [file] : ["Dockerfile", "dockerfile"].map((name) => join(build.context, name));
    if (!isRemote && !expected.some(existsSync)) throw invalid(`there is no ${expected[0]}`);
    const allow = [...(build.entitlements ?? []), ...(build.privileged ? ["security.insecure"] : [])];
    const options = {
      ...(allow.length > 0 && { allow }),
      tag,
      target: build.target,
      buildArg: pairs(build.args),
      label: pairs(build.labels),
      cache: !build.no_cache,
      pull: build.pull,
      platform,
      network: build.network,
      addHost: build.extra_hosts,
      shmSize: build.shm_size,
      // Stdout is reserved for the plan, or for the output of `stack run`.
      quiet: o.quiet || o.isPlan,
      progress: "auto",
    } as const;
    const maySync = context.client.host.socketPath === undefined;
    const source =
      (await o.readAhead?.take(build.context, file || undefined)) ??
      (await openContext(build.context, file || undefined, { maySync }));
    const inputs = new BuildInputs(source);
    for (const each of o.contexts) if (each.inputs) inputs.addContext(each.name, each.inputs);
    const buildContext = o.contexts.map(({ name, where }) => `${name}=${where}`);
    const id = await sendBuild(
      context,
      source,
      { ...options, buildContext },
      {
        onContext: inputs.addContext,
        attachables: o.attachables,
        output: process.stderr,
        isBrief: (process.env.COMPOSE_PROGRESS || process.env.BUILDKIT_PROGRESS) !== "plain",
        observe: inputs.observe,
      },
    );
    const { tag: _tag, quiet: _quiet, ...rest } = options;
    return {
      id,
      inputs: build.no_cache || o.build ? undefined : inputs.digest(rest),
    };
  } finally {
    if (folder) removeTreeSync(folder);
  }
}
