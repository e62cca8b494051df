// Tells a private image from a public one that was merely looked up with a login.
import { isCreelError } from "@creel/shared";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import { isOfficialName, parseReference } from "@creel/shared/image-reference";
import { deployedDigests, type ImageContext, type ResolvedImage } from "./image-digest.ts";

const TIMEOUT_MS = 5_000;

/**
 * Whether the registry demands a login for a tag that was resolved with `auth`. It is asked only if the answer can decide
 * whether a service gets another image.
 */
export async function needsLogin(
  context: ImageContext,
  ref: string,
  { image, isBuild, isDenied, unchecked }: ResolvedImage,
  auth: RegistryAuth | undefined,
): Promise<boolean> {
  if (isOfficialName(ref) || isBuild) return false;
  if (isDenied || !auth) return Boolean(isDenied);
  if (unchecked) return isLoginFor(ref, auth);
  if ((await deployedDigests(context, ref)).keys().every((digest) => digest === image.digest)) return false;
  const request = {
    ref,
    auth: undefined,
    registry: context.registry(),
    withConfig: false,
    architectures: [],
  };
  try {
    await context.engine.images.resolve(request, { timeoutMs: TIMEOUT_MS });
    return false;
  } catch (error) {
    if (!isCreelError(error)) throw error;
    // some registries hide private repositories
    return [401, 403, 404].includes(error.status);
  }
}

/** Without an answer, the login is the only evidence. On Docker Hub, people also log in to pull others' public images. */
function isLoginFor(ref: string, { username }: RegistryAuth): boolean {
  const { domain, path = "" } = parseReference(ref) ?? {};
  return domain !== "docker.io" || path.startsWith(`${username}/`);
}
