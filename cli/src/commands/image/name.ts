import { splitReference } from "@creel/shared/image-reference";

/**
 * Splits an image name into the API's `repo` and `tag` parameters. A name with a digest is passed whole, so that the daemon
 * rejects it.
 */
export function splitTag(name: string): { repo: string; tag: string | undefined } {
  const { repository, tag, digest } = splitReference(name);
  return digest === undefined ? { repo: repository, tag } : { repo: name, tag: undefined };
}
