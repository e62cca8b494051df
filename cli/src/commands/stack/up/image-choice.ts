// Decides which image a tag means for a deployment: the user's own images follow their tags, and others stay where an update
// could harm data or cannot be checked. See "When images are built and pulled" in docs/deploy/stacks.md.
import { isDatabaseImage } from "@creel/shared/databases";
import { humanDuration } from "@creel/shared/duration";
import { invalid } from "@creel/shared/errors";
import { digestOf, isOfficialName, withDefaultTag } from "@creel/shared/image-reference";
import { dataMounts } from "@creel/shared/mount-kinds";
import { factsIn } from "@creel/shared/service-facts";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import type { CurrentService } from "../../../compose/existing.ts";
import { type PullKeys, refreshPeriodOf } from "../../../compose/pull-refresh.ts";
import { policyOfService, policyOfSpec } from "../../../policy.ts";
import type { ImageLookups, ImageOptions, ImageResolution } from "../images.ts";
import type { Inspection } from "./inspect.ts";
import type { Selection } from "./load.ts";

/** A selection, and the services that the command names. */
export type Request = Selection & { named?: string[] };

/** Pins the tags of one deployment. Services that share a tag get the same decision. */
export class ImageChoice {
  readonly #request: Request;
  readonly #cluster: Inspection;
  readonly #lookups: ImageLookups;
  readonly #options: ImageOptions;
  /** The tags that have got a note. */
  readonly #noted = new Set<string>();
  readonly #withheld = new Set<string>();

  constructor(request: Request, cluster: Inspection, lookups: ImageLookups, o: ImageOptions) {
    this.#request = request;
    this.#cluster = cluster;
    this.#lookups = lookups;
    this.#options = o;
  }

  /** The tags that were not followed, although they may have the release that the user wants to deploy. */
  get withheld(): string[] {
    return [...this.#withheld].filter((tag) => !isDatabaseImage(tag) && !isOfficialName(tag));
  }

  /** Returns the image reference with its digest; the plain tag if resolution is disabled, or no digest is known. */
  async pin(service: string, image: string, keys: PullKeys = {}): Promise<string> {
    const lookups = this.#lookups;
    const { resolveImage, promotion } = this.#options;
    const tag = withDefaultTag(image);
    const promoted = promotion?.pinned(service, tag);
    if (promoted) {
      // Fetches the image's volumes and platform warnings.
      await lookups.resolve(promoted, "missing");
      return promoted;
    }
    const byId = await lookups.pinId(service, image);
    if (byId) return byId;
    if (resolveImage === "never" || (resolveImage === "changed" && lookups.isDeployed(service, image)))
      return tag;
    const pullPolicy = await this.#pullPolicyNow(service, tag, keys);
    const policy = lookups.policyOf(pullPolicy);
    const deployed = lookups.deployedImage(service, tag);
    if (deployed && (policy === "missing" || policy === "never"))
      return await this.#withoutPull(service, tag, deployed);

    const found = await lookups.resolve(tag, pullPolicy);
    if ("error" in found && policy === "never")
      throw invalid(`${service}: ${found.error}: load or pull it on a node, or use --pull missing`);
    const failure = "error" in found ? found.error : found.unchecked;
    const isTag = digestOf(tag) === undefined;
    const isYours =
      policy === "always" || (policy === "default" && isTag && (await this.#isYours(tag, found)));
    if (failure && isYours)
      throw invalid(
        `${service}: cannot pull ${tag}: ${failure}\nTo deploy without pulling it, use --pull missing`,
      );
    if (!isTag) return tag;
    const mayStay = policy === "default" && !isYours && (failure || resolveImage !== "always");
    const kept = mayStay ? await this.#keptImage(tag, found, deployed, failure) : undefined;
    if (kept) return kept;
    if ("pinned" in found) return preferDeployedDigest(found, deployed);
    this.#note(tag, `image ${tag} could not be resolved, so each node resolves it itself: ${found.error}`);
    return tag;
  }

  /**
   * The `pull_policy` that applies to this deployment. One with a period is `missing` until that has passed since the image was
   * pulled, and then `always`. The passing of time is no request to update a database, so that gets the default rules.
   */
  async #pullPolicyNow(service: string, tag: string, keys: PullKeys): Promise<string | undefined> {
    const period = refreshPeriodOf(keys);
    if (period === undefined || (this.#options.pull ?? "policy") !== "policy") return keys.pull_policy;
    const lookups = this.#lookups;
    const age = period > 0 ? await lookups.ageOf(lookups.deployedImage(service, tag) ?? tag) : undefined;
    const left = age === undefined ? 0 : period - age;
    if (left <= 0)
      return isDatabaseImage(tag) && this.#servicesWithData(tag).length > 0 ? undefined : "always";
    this.#note(
      tag,
      `Not checking ${tag} for ${humanDuration(left).toLowerCase()}, as its pull_policy says: to check it now, add --pull always`,
    );
    return "missing";
  }

  /** Whether the user releases this image. A database moves to another version only for its own sake. */
  async #isYours(tag: string, found: ImageResolution): Promise<boolean> {
    const { name, stack, named = [] } = this.#request;
    const withData = isDatabaseImage(tag) ? this.#servicesWithData(tag) : [];
    const isLocal = "pinned" in found && found.taggedAt > 0 && !found.unchecked;
    if (found.needsLogin || (isLocal && withData.length === 0)) return true;
    for (const key of this.#usersOf(tag)) {
      const [service, keys] = [clusterName(name, key), stack.model.services[key] ?? {}];
      if (keys.build) return true;
      if (withData.length > 0 && !withData.includes(service)) continue;
      if (named.includes(key)) return true;
      if (this.#lookups.policyOf(await this.#pullPolicyNow(service, tag, keys)) === "always") return true;
    }
    return false;
  }

  /** The image on which a service stays in place of what its tag resolves to; undefined if it follows the tag. */
  async #keptImage(
    tag: string,
    found: ImageResolution,
    deployed: string | undefined,
    failure: string | undefined,
  ): Promise<string | undefined> {
    const lookups = this.#lookups;
    const withData = this.#servicesWithData(tag);
    if (!failure && withData.length === 0) return undefined;
    const peers = [...withData, ...this.#deployedWith(tag).map(({ Spec }) => Spec.Name)];
    let kept = deployed ?? peers.map((peer) => lookups.deployedImage(peer, tag)).find(Boolean);
    if (!kept && withData.length > 0) {
      // After `down`, only the nodes know which image has written the data.
      const last = await lookups.onNodes(tag);
      kept = "pinned" in last ? last.pinned : undefined;
    }
    if (!kept) return undefined;
    if (!failure && "pinned" in found && preferDeployedDigest(found, kept) === kept) return kept;
    this.#withheld.add(tag);
    this.#note(
      tag,
      failure
        ? `Keeping the current image of ${tag}, because the tag cannot be checked: ${failure}`
        : `Keeping the current image of ${tag} for the data of ${withData.join(", ")}, although the tag has moved: to update, name the service or add --pull always`,
    );
    // Caches the image's volumes.
    await lookups.onNodes(kept);
    return kept;
  }

  /** The service's current image, unless the tag was moved on a node since the service's last update. */
  async #withoutPull(service: string, tag: string, deployed: string): Promise<string> {
    const current = this.#cluster.objects.services.find(({ Spec }) => Spec.Name === service);
    const found = await this.#lookups.onNodes(tag);
    const updatedAt = Math.floor(Date.parse(current?.UpdatedAt ?? "") / 1000);
    return "pinned" in found && found.taggedAt >= updatedAt
      ? preferDeployedDigest(found, deployed)
      : deployed;
  }

  /** The keys of the files' services with this tag. */
  #usersOf(tag: string): string[] {
    const { name, stack } = this.#request;
    const { services } = stack.model;
    return Object.keys(services).filter(
      (key) => withDefaultTag(imageName(name, key, services[key]?.image)) === tag,
    );
  }

  /** The services that run an image of this tag. One whose file names a digest has chosen that only for itself. */
  #deployedWith(tag: string): CurrentService[] {
    const { name, stack } = this.#request;
    const byDigest = Object.entries(stack.model.services)
      .filter(([, service]) => digestOf(service?.image ?? ""))
      .map(([key]) => clusterName(name, key));
    return this.#cluster.objects.services.filter(
      ({ Spec }) =>
        !factsIn(Spec.Labels).runOf &&
        !byDigest.includes(Spec.Name) &&
        this.#lookups.deployedImage(Spec.Name, tag),
    );
  }

  /** The names of the services that run this tag on data, or that return to volumes which they have left. */
  #servicesWithData(tag: string): string[] {
    const { name, stack } = this.#request;
    const { objects, paths } = this.#cluster;
    const running = this.#deployedWith(tag).filter(({ Spec }) => {
      const { isCache, written } = policyOfSpec(Spec).data;
      return !isCache && dataMounts(written).length > 0;
    });
    const isLeft = ({ type, source = "" }: { type?: string; source?: string }): boolean =>
      type === "volume" &&
      paths.Volumes.includes(stack.model.volumes[source]?.name ?? clusterName(name, source));
    const returning = this.#usersOf(tag)
      .filter((key) => !objects.services.some(({ Spec }) => Spec.Name === clusterName(name, key)))
      .filter((key) => !policyOfService(stack.model.services[key]).data.isCache)
      .filter((key) => stack.model.services[key]?.volumes?.some(isLeft));
    return [...running.map(({ Spec }) => Spec.Name), ...returning.map((key) => clusterName(name, key))];
  }

  #note(tag: string, text: string): void {
    if (!this.#noted.has(tag)) this.#lookups.warn(text);
    this.#noted.add(tag);
  }
}

/** Keeps the deployed reference if the resolved image is the same one under another digest. */
function preferDeployedDigest(
  found: { pinned: string; identical: string[] },
  deployed: string | undefined,
): string {
  return deployed && found.identical.includes(digestOf(deployed) ?? "") ? deployed : found.pinned;
}
