import { digestOf } from "@creel/shared/image-reference";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import type { ApiContext } from "../context.ts";
import type { ResolvedImage } from "./image-digest.ts";

/** Whether `creel up` has made the image of a tag. Of another manager's builds, only the stack's history tells. */
export async function isFromUp(
  { cluster, stackTags }: Pick<ApiContext, "cluster" | "stackTags">,
  ref: string,
  { image: { digest }, isBuild }: ResolvedImage,
  stack: string | undefined,
): Promise<boolean> {
  if (await stackTags?.has(ref, digest)) return true;
  if (!stack || !isBuild || !cluster.local().isManager) return false;
  const view = await cluster.view();
  return deploymentsOf(view, stack).some(({ content }) =>
    contentOf(view, content).services.some(
      ({ spec, buildInputs }) => buildInputs !== "" && digestOf(spec.task.container.image) === digest,
    ),
  );
}
