import { syntaxError } from "../error.ts";

/** Docker's own frontend images, docker/dockerfile and docker/dockerfile-upstream, of any version, and their mirrors. */
const KNOWN = /^(?:[^\s@]+\/)?dockerfile(?:-upstream)?(?::[^/@\s]+)?(?:@\S+)?$/;

/**
 * Rejects a `# syntax=` that requests a different frontend image: the parser is built in, and external
 * frontends are not run.
 */
export function checkFrontend(image: string): void {
  if (KNOWN.test(image)) return;
  throw syntaxError(
    `syntax ${image} is not supported: Creel reads Dockerfiles itself, as docker/dockerfile does, and runs no other frontends`,
  );
}
