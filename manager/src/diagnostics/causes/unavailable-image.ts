import { maxOf, type WhyCause } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withoutDigest } from "@creel/shared/image-reference";
import { hostnameOf } from "@creel/shared/node-name";
import { hasFailed, hasLeft, isReady, isWanted, lacksImage, type StoreView } from "../../state/store/mod.ts";
import { newCause } from "./format.ts";
import { shortList } from "./placement.ts";

/** An image that a service's tasks cannot get. */
export interface UnavailableImage {
  name: string;
  /** Names the unreachable nodes that may have the image; absent if all nodes are ready. */
  cause?: WhyCause;
  /** An unreachable node that has run the image. */
  lostNodeId?: string | undefined;
}

/** Returns undefined unless a task is being retried because its image was not found. */
export function findUnavailableImage(view: StoreView, service: Service): UnavailableImage | undefined {
  const tasks = view.recordsOfService(service.id);
  // a rejected task is wanted until its restart delay is over
  const retries = tasks.filter(
    (task) =>
      isWanted(task) && (task.state < TaskState.TASK_STATE_STARTING || hasFailed(task)) && lacksImage(task),
  );
  const image = retries[0]?.spec.container?.image;
  if (image === undefined) return undefined;
  const name = withoutDigest(image);
  const lost = view.nodes().filter((node) => !isReady(node) && !hasLeft(node));
  if (lost.length === 0) return { name };
  const holders = lost.filter(({ id }) =>
    view.recordsOnNode(id).some((task) => task.runningSince > 0 && task.spec.container?.image === image),
  );
  const names = (holders.length > 0 ? holders : lost).map(hostnameOf);
  const [is, has, it] = names.length === 1 ? ["is", "has", "it"] : ["are", "have", "one"];
  const fact = `${shortList(names)} ${is} down, and ${holders.length > 0 ? has : "may have"} the image ${name}`;
  const text = `${fact}, which no other node can get: bring ${it} back, or build or load the image again and update the service`;
  const at = maxOf(retries.map(({ updatedAt }) => updatedAt));
  return { name, cause: newCause("node-state", at, text), lostNodeId: holders[0]?.id };
}
