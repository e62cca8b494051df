import { splitReference } from "@creel/shared/image-reference";

/** A name for an image as the API's parameters `repo` and `tag`. One with a digest stays whole, for the daemon to refuse. */
export function splitTag(name: string): { repo: string; tag: string | undefined } {
  const { repository, tag, digest } = splitReference(name);
  return digest === undefined ? { repo: repository, tag } : { repo: name, tag: undefined };
}
