// Which services a wanted one continues. Its name alone does not tell: it may be renamed, or have been removed in between.
import { posix } from "node:path";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { withoutTag } from "@creel/shared/image-reference";
import { type ComparedService, type ComparedStack, serviceNamed } from "./stack.ts";

/** The services that partial deployments have added since one has looked at `name`. Any of them may be its successor. */
export function newcomersBeside(begun: Deployment[], name: string): string[] {
  return begun
    .slice(begun.findLastIndex(({ untouched }) => !untouched.includes(name)) + 1)
    .flatMap(({ changes }) => changes)
    .filter(({ kind, action }) => kind === "service" && action === "create")
    .map((change) => change.name);
}

/** The image without its version. Built images are named after their service, so they all count as one program. */
function programOf({ name, task }: ServiceSpec): string {
  const repository = withoutTag(task.container.image);
  const letters = (text: string): string => text.toLowerCase().replace(/[^a-z0-9]/g, "");
  return letters(posix.basename(repository)) === letters(name) ? "" : repository;
}

/**
 * The services that a wanted one is compared with:
 * - the one with its name, which runs or was removed;
 * - those with its program that have left the compose file, unless the two were in that file together.
 */
export function predecessorsOf(
  running: ComparedStack,
  wanted: ComparedStack,
  { spec, isOrphan }: ComparedService,
): ComparedService[] {
  if (isOrphan) return [];
  const isAlike = (other: ComparedService): boolean => programOf(other.spec) === programOf(spec);
  const hasLeft = (other: ComparedService): boolean =>
    !wanted.services.some((each) => each.spec.name === other.spec.name && !each.isOrphan);
  const leaving = running.services.filter((other) => hasLeft(other) && isAlike(other));
  const same = serviceNamed(running, spec.name);
  if (same) return [same, ...leaving.filter(({ newcomers }) => newcomers?.includes(spec.name))];
  const { removed = [] } = running;
  const earlier = removed.find((other) => other.spec.name === spec.name);
  if (earlier) return [earlier, ...leaving];
  // A running service with that program has taken over from the removed ones, or was there beside them.
  if (running.services.some(isAlike)) return leaving;
  return removed.filter((other) => hasLeft(other) && isAlike(other));
}
