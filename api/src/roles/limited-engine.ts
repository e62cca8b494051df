import { createHash } from "node:crypto";
import { dropOldest } from "@creel/shared";
import type { RunStepRequest, StepRecord } from "@creel/shared/gen/engine/v1/build.ts";
import { NetworkAttachment } from "@creel/shared/gen/engine/v1/container.ts";
import { GATEWAY_BRIDGE } from "@creel/shared/owners";
import type { EngineBackend } from "../backend/backend.ts";
import { onlyMethods } from "../backend/override.ts";
import { only, unlisted } from "./allow-list.ts";
import { checkImageUse, claimImageName, type NamesContext, ownsImage } from "./images.ts";
import { limitedLoad } from "./limited-load.ts";
import { hideNetwork, hideValues, redactedContainer } from "./redact.ts";
import { type LimitedUser, refusal, type Scope } from "./scope.ts";
import { RESOURCES } from "./service-spec.ts";

const MAX_BUILT = 1_000;

type Part<K extends keyof EngineBackend> = Partial<EngineBackend[K]>;

/**
 * The engine for a viewer or deployer. It has only the calls that are listed here. `built` collects the ids
 * of the images that the user has just built, including untagged ones.
 */
export function limitedEngine(
  context: NamesContext,
  user: LimitedUser,
  scope: () => Promise<Scope>,
  built = new Set<string>(),
): EngineBackend {
  const { engine } = context;
  const take = async (name: string) => claimImageName(await scope(), context, name);
  const { containers, networks, volumes, images } = engine;
  const isDeployer = user.role === "deployer";
  const hide = <V extends { options: Record<string, string> }>(volume: V) => ({
    ...volume,
    options: hideValues(volume.options),
    status: undefined,
  });
  const parts: { [K in keyof EngineBackend]?: Part<K> } = {
    engine: { info: engine.engine.info, handOver: engine.engine.handOver },
    plugins: { list: engine.plugins.list, inspect: engine.plugins.inspect },
    networks: {
      list: async (...call) => ({ networks: (await networks.list(...call)).networks.map(hideNetwork) }),
      inspect: async (...call) => hideNetwork(await networks.inspect(...call)),
    },
    volumes: {
      list: async (...call) => ({ volumes: (await volumes.list(...call)).volumes.map(hide), warnings: [] }),
      inspect: async (...call) => hide(await volumes.inspect(...call)),
    },
    containers: {
      list: async (...call) => ({
        containers: (await containers.list(...call)).containers.map(redactedContainer),
      }),
      inspect: async (...call) => redactedContainer(await containers.inspect(...call)),
      stats: containers.stats,
      size: containers.size,
      // a deployer reads those of their own services
      ...(!isDeployer && { logs: containers.logs }),
    },
    images: { list: images.list, ...(isDeployer && deployerImages(engine, user, scope, take, built)) },
    ...(isDeployer && { builds: deployerBuilds(engine, user, take, built) }),
  };
  return new Proxy({} as EngineBackend, {
    get: (_, part: keyof EngineBackend) =>
      onlyMethods<object>(parts[part] ?? {}, (call) =>
        refusal(user, `do this with a node's ${String(part)}: ${call}`),
      ),
  });
}

/**
 * Scopes a build cache key to the user's stacks. Their builds share nothing with other users' builds, whose
 * results they could otherwise read or poison: through an inline cache, a cache mount, or an entry in
 * /etc/hosts.
 */
function ownKey({ stacks }: LimitedUser, key: string): string {
  return (
    key &&
    createHash("sha256")
      .update(JSON.stringify([stacks, key]))
      .digest("hex")
  );
}

function deployerImages(
  { images }: EngineBackend,
  user: LimitedUser,
  scope: () => Promise<Scope>,
  take: (name: string) => Promise<void>,
  built: Set<string>,
): Part<"images"> {
  /** Also rejects an id prefix. */
  const inspect: EngineBackend["images"]["inspect"] = async (request, options) => {
    const image = await images.inspect(request, options);
    const current = await scope();
    const id = request.ref.replace(/^sha256:/, "");
    const isById = image.id.replace(/^sha256:/, "").startsWith(id);
    if (!isById) checkImageUse(current, request.ref);
    else if (!built.has(image.id) && !image.repoTags.some((name) => ownsImage(current, name)))
      checkImageUse(current, image.id);
    return image;
  };
  /** Throws unless the reference is an existing name of one of the user's images. */
  const checkOwn = async (ref: string) => {
    await take(ref);
    await inspect({ ref });
  };
  return {
    inspect,
    resolve: images.resolve,
    login: images.login,
    load: (...call) => limitedLoad(images, take, ...call),
    async *save(request, options) {
      for (const ref of request.refs) await inspect({ ref });
      yield* images.save(request, options);
    },
    getManifest: async (request, options) => {
      await inspect(request);
      return await images.getManifest(request, options);
    },
    tag: async (request, options) => {
      await inspect({ ref: request.source });
      await take(request.target);
      return await images.tag(request, options);
    },
    remove: async (request, options) => {
      await checkOwn(request.ref);
      return await images.remove(request, options);
    },
    async *push(request, options) {
      await take(request.ref);
      yield* images.push(request, options);
    },
    async *pull(request, options) {
      // a build's base image goes to the cache, and changes no name
      if (request.cacheKey === "") await take(request.ref);
      yield* images.pull({ ...request, cacheKey: ownKey(user, request.cacheKey) }, options);
    },
  };
}

function deployerBuilds(
  { builds }: EngineBackend,
  user: LimitedUser,
  take: (name: string) => Promise<void>,
  built: Set<string>,
): Part<"builds"> {
  const own = <R extends { record?: StepRecord | undefined }>(request: R): R => ({
    ...request,
    record: request.record && { ...request.record, key: ownKey(user, request.record.key) },
  });
  const { begin, credentials, checkPolicy, receiveFiles, receiveArchive } = builds;
  const { readFile, listFiles, checksum, exportFiles, waitUntilDeleted } = builds;
  return {
    ...{ begin, credentials, checkPolicy, receiveFiles, receiveArchive },
    ...{ readFile, listFiles, checksum, exportFiles, waitUntilDeleted },
    openSession: (request, options) =>
      builds.openSession({ ...request, sharedKey: ownKey(user, request.sharedKey) }, options),
    findStep: (request, options) => builds.findStep({ ...request, key: ownKey(user, request.key) }, options),
    writeFiles: (request, options) => builds.writeFiles(own(request), options),
    rebase: (request, options) => builds.rebase(own(request), options),
    importStep: (request, options) => builds.importStep(own(request), options),
    async *run(request, options) {
      const found = unlistedInStep(request);
      if (found.length > 0) throw refusal(user, `give a build: ${found.join(", ")}`);
      const mounts = request.mounts.map((mount) =>
        mount.type === "cache" ? { ...mount, id: ownKey(user, mount.id || mount.target) } : mount,
      );
      // on the default bridge, a step could reach other users' containers
      const networks = [NetworkAttachment.fromPartial({ network: GATEWAY_BRIDGE, defaultRoute: true })];
      const spec = request.spec?.networkMode === "" ? { ...request.spec, networks } : request.spec;
      yield* builds.run({ ...own(request), spec, mounts }, options);
    },
    // The node fetches these itself, from its own network and as root.
    async *fetchUrl(request, options) {
      if (request.checksum === "")
        throw refusal(
          user,
          "have the node download a URL without --checksum: add one, or download it in a RUN step",
        );
      yield* builds.fetchUrl(request, options);
    },
    fetchGit: () => {
      throw refusal(user, "have the node clone a repository: send the files, or clone it in a RUN step");
    },
    createImage: async (request, options) => {
      for (const name of request.names) await take(name);
      const image = await builds.createImage(request, options);
      dropOldest(built.add(image.ref), MAX_BUILT);
      return image;
    },
  };
}

function unlistedInStep({ spec }: RunStepRequest): string[] {
  return unlisted(spec!, {
    cmd: true,
    env: true,
    workingDir: true,
    hostname: true,
    extraHosts: true,
    shmSize: true,
    networkMode: only("the network", /^none$/),
    networks: (networks) => networks.map(({ network }) => `the network ${network}`),
    security: (security) => unlisted(security, {}),
    resources: (resources) =>
      unlisted(resources, {
        ...RESOURCES,
        oomScoreAdj: (score) => (score < 0 ? ["a negative OOM score"] : []),
      }),
  });
}
