import { CreelError, invalid } from "../errors/error.ts";

const PATH = /^[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*(?:\/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*$/;
const HOST = /^(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::\d+)?$/;
const TAG = /^\w[\w.-]{0,127}$/;
const DIGEST = /^[a-z0-9+._-]+:[a-fA-F0-9]{32,}$/;
const MAX_PATH = 255;

/** An image's name with its parts. */
export interface Reference {
  /** `docker.io` for Docker Hub. */
  domain: string;
  path: string;
  tag: string;
  digest: string;
}

/** Splits a reference as it is written, without checking it. Parts that it does not have are undefined. */
export function splitReference(ref: string): { repository: string; tag?: string; digest?: string } {
  const [name = "", digest] = ref.split(/@(.*)/s);
  // a colon before a slash belongs to the registry's port
  const colon = name.lastIndexOf(":");
  if (colon <= name.lastIndexOf("/")) return { repository: name, digest };
  return { repository: name.slice(0, colon), tag: name.slice(colon + 1), digest };
}

/** The host of the registry with which a reference begins; undefined if it names none. */
export function registryHostOf(ref: string): string | undefined {
  const first = ref.slice(0, Math.max(ref.indexOf("/"), 0));
  return /[.:A-Z]/.test(first) || first === "localhost" ? first : undefined;
}

/**
 * Parses a reference as the docker client does: `alpine` is `docker.io/library/alpine`. Without a tag and a digest the tag is
 * `latest`. Undefined if it is not valid.
 */
export function parseReference(ref: string): Reference | undefined {
  const { repository, tag, digest } = splitReference(ref);
  const host = registryHostOf(repository);
  const path = host ? repository.slice(host.length + 1) : repository;
  const domain = !host || host === "index.docker.io" ? "docker.io" : host;
  if (path.length > MAX_PATH || !PATH.test(path) || !HOST.test(domain)) return undefined;
  if ((tag !== undefined && !TAG.test(tag)) || (digest !== undefined && !DIGEST.test(digest)))
    return undefined;
  return {
    domain,
    path: domain === "docker.io" && !path.includes("/") ? `library/${path}` : path,
    tag: tag ?? (digest ? "" : "latest"),
    digest: digest ?? "",
  };
}

/** The whole name: `docker.io/library/alpine:latest`. */
export function formatReference({ domain, path, tag, digest }: Reference): string {
  return `${domain}/${path}${tag && `:${tag}`}${digest && `@${digest}`}`;
}

/** The short name that `--build-context` uses: `alpine`, `alpine:3.20`. */
export function familiarName(ref: string): string {
  if (!parseReference(ref)) return ref;
  return `${repositoryOf(ref)}${ref.slice(withoutTag(ref).length)}`.replace(/:latest$/, "");
}

/** An image reference without its tag and digest. */
export function withoutTag(ref: string): string {
  return splitReference(ref).repository;
}

/** Replaces the tag of `name` with `tag`, which may be a digest; returns `name` unchanged if `tag` is empty. */
export function withTag(name: string, tag: string): string {
  if (tag === "") return name;
  return `${withoutTag(name)}${tag.includes(":") ? "@" : ":"}${tag}`;
}

/** The repository of a reference in its familiar form: without `docker.io/` and `library/`, which Docker implies. */
export function repositoryOf(ref: string): string {
  return withoutTag(ref)
    .replace(/^(index\.)?docker\.io\//, "")
    .replace(/^library\/(?=[^/]+$)/, "");
}

/** Checks a name for a new image, and returns it in its familiar form with a tag: `app` becomes `app:latest`. */
export function newImageName(ref: string): string {
  if (ref.includes("@")) throw invalid(`build tag ${ref} cannot contain a digest`);
  const reference = parseReference(ref);
  if (reference) return `${repositoryOf(ref)}:${reference.tag}`;
  const path = withoutTag(ref).slice((registryHostOf(ref)?.length ?? -1) + 1);
  if (PATH.test(path.toLowerCase()) && path !== path.toLowerCase())
    throw invalid(`invalid reference format: repository name (${path}) must be lowercase`);
  throw new CreelError("invalid_reference", { ref });
}

/** The full name of an image, with its registry and tag: `docker.io/library/busybox:latest` for `busybox`. */
export function fullName(ref: string): string {
  return withDefaultTag(hasRegistry(ref) ? ref : `docker.io/${ref.includes("/") ? ref : `library/${ref}`}`);
}

/** Whether the reference begins with the host of a registry. */
export function hasRegistry(ref: string): boolean {
  return registryHostOf(ref) !== undefined;
}

/** Whether the name is that of a Docker Official Image, such as `nginx`. Users cannot push to such a name. */
export function isOfficialName(ref: string): boolean {
  return !repositoryOf(ref).includes("/");
}

/** Adds Docker's default tag to a reference without tag or digest. */
export function withDefaultTag(ref: string): string {
  return ref !== "" && withoutTag(ref) === ref ? `${ref}:latest` : ref;
}

/** The digest of `name:tag@digest`; undefined if it has none. */
export function digestOf(ref: string): string | undefined {
  return splitReference(ref).digest;
}

/** An image reference without its digest. */
export function withoutDigest(ref: string): string {
  return ref.split("@")[0];
}

/** Whether the reference is an image's id, not a name. */
export function isImageId(ref: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(ref);
}
