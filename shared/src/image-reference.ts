import { CreelError } from "./errors/mod.ts";

const PATH = /^[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*(?:\/[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*)*$/;
const HOST = /^(?:[a-zA-Z0-9](?:[a-zA-Z0-9.-]*[a-zA-Z0-9])?|\[[0-9a-fA-F:]+\])(?::\d+)?$/;
const TAG = /^\w[\w.-]{0,127}$/;
const MAX_REPOSITORY = 255;

/** An image reference without its tag and digest. */
export function withoutTag(ref: string): string {
  const [name = ""] = ref.split("@");
  // a colon before a slash belongs to the registry's port
  const colon = name.lastIndexOf(":");
  return colon > name.lastIndexOf("/") ? name.slice(0, colon) : name;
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
  const invalid = () => new CreelError("invalid_reference", { ref });
  if (ref.includes("@"))
    throw new CreelError("invalid_parameter", { message: `build tag ${ref} cannot contain a digest` });
  const repository = withoutTag(ref);
  const tag = ref === repository ? "latest" : ref.slice(repository.length + 1);
  const [first = "", ...rest] = repository.split("/");
  const hasHost = rest.length > 0 && (/[.:A-Z]/.test(first) || first === "localhost");
  const path = hasHost ? rest.join("/") : repository;
  if (PATH.test(path.toLowerCase()) && path !== path.toLowerCase())
    throw new CreelError("invalid_parameter", {
      message: `invalid reference format: repository name (${path}) must be lowercase`,
    });
  if (!PATH.test(path) || (hasHost && !HOST.test(first)) || !TAG.test(tag)) throw invalid();
  if (repository.length > MAX_REPOSITORY) throw invalid();
  return `${repositoryOf(repository)}:${tag}`;
}

/** The full name of an image, with its registry and tag: `docker.io/library/busybox:latest` for `busybox`. */
export function fullName(ref: string): string {
  return withDefaultTag(hasRegistry(ref) ? ref : `docker.io/${ref.includes("/") ? ref : `library/${ref}`}`);
}

/** Whether the reference begins with the host of a registry. */
export function hasRegistry(ref: string): boolean {
  const [first = ""] = ref.split("/");
  return ref.includes("/") && (/[.:]/.test(first) || first === "localhost");
}

/** Adds Docker's default tag to a reference without tag or digest. */
export function withDefaultTag(ref: string): string {
  return ref !== "" && withoutTag(ref) === ref ? `${ref}:latest` : ref;
}

/** The digest of `name:tag@digest`; undefined if it has none. */
export function digestOf(ref: string): string | undefined {
  const at = ref.indexOf("@");
  return at === -1 ? undefined : ref.slice(at + 1);
}

/** An image reference without its digest. */
export function withoutDigest(ref: string): string {
  return ref.split("@")[0]!;
}

/** Whether the reference is an image's id, not a name. */
export function isImageId(ref: string): boolean {
  return /^(sha256:)?[0-9a-f]{64}$/.test(ref);
}
