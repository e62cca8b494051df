// Looks up tags with the registry credentials that are stored with a stack's services.
import { isCreelError } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { STACK_LABEL } from "@creel/shared/stack";

/** The credentials of the stack's services that run this image's repository, without duplicates. */
export function storedCredentials(
  services: { spec: ServiceSpec }[],
  stack: string | undefined,
  image: string,
): RegistryAuth[] {
  const all = services
    .filter(({ spec }) => stack && spec.labels[STACK_LABEL] === stack)
    .map(({ spec }) => spec.task.container)
    .flatMap((each) => (repositoryOf(each.image) === repositoryOf(image) && each.registryAuth) || []);
  return [...new Map(all.map((auth) => [JSON.stringify(auth), auth])).values()];
}

/**
 * Tries each login, and then anonymous access: stored credentials may have expired, and a public image needs
 * none.
 */
export async function withCredentials<T>(
  logins: RegistryAuth[],
  lookUp: (auth: RegistryAuth | undefined) => Promise<T>,
): Promise<T> {
  for (const auth of logins) {
    try {
      return await lookUp(auth);
    } catch (error) {
      if (!isCreelError(error) || (error.status !== 401 && error.status !== 403)) throw error;
    }
  }
  return await lookUp(undefined);
}
