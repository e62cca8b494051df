import type { AnonymousVolume } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { hasContent } from "../places/content.ts";
import type { StepContext } from "./environment.ts";
import { isActive } from "./volume.ts";

/** Lists the writable anonymous volumes of this node's running tasks, including those that only their images declare. */
export async function listAnonymous({ engine }: StepContext): Promise<AnonymousVolume[]> {
  const { containers } = await engine.containers.list({ all: false, labels: { [SERVICE_LABEL]: "" } });
  return containers.filter(isActive).flatMap(({ spec, mounts }) =>
    mounts
      .filter(({ type, readOnly }) => type === "volume" && !readOnly)
      .filter(({ volumeName }) => !spec?.mounts.some(({ source }) => source === volumeName))
      .map(({ target, source }) => ({
        serviceId: spec?.labels[SERVICE_LABEL] ?? "",
        nodeId: "",
        target,
        hasContent: hasContent(source),
      })),
  );
}
