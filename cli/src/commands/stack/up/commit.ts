import type { Commit } from "@creel/shared/api/stacks";
import { withoutDigest } from "@creel/shared/image-reference";
import type { DeployedService } from "../../../compose/convert/deployment.ts";
import type { Context } from "../../../context.ts";

/**
 * The commit to record in the history. Undefined if a service with `build` reuses an existing image that is not tagged with the
 * commit.
 */
export function commitToRecord(
  { warn }: Pick<Context, "warn">,
  commit: Commit | undefined,
  services: DeployedService[],
): Commit | undefined {
  if (!commit) return undefined;
  const id = commit.ID.slice(0, 7);
  // Check only the first entry of each key: later ones are hook jobs, which may use other images.
  const unbuilt = services
    .filter((each) => each === services.find(({ key }) => key === each.key))
    .filter(
      ({ OwnImage, ImageID, Spec }) =>
        OwnImage && !ImageID && !withoutDigest(Spec.TaskTemplate.ContainerSpec.Image).includes(id),
    );
  if (unbuilt.length === 0) return commit;
  const keys = [...new Set(unbuilt.map(({ key }) => key))].join(", ");
  warn(
    `WARNING: ${keys}: using an existing image, so the history will not name commit ${id}. It may be another environment's build. To build it, use --build`,
  );
  return undefined;
}
