import { hostnameOf } from "@creel/shared/node-name";
import { isReady, type StoreView, stackOf } from "../../state/store/mod.ts";
import { type DetectedProblem, serviceSubject } from "../causes/problem.ts";
import type { ServiceHealth } from "./services.ts";

/** Services with tasks that started before their node repaired the image. */
export function damagedImageProblems(view: StoreView, services: ServiceHealth[]): DetectedProblem[] {
  const reported = view
    .nodes()
    .filter(isReady)
    .flatMap((node) => node.description?.damagedTasks?.taskIds.map((id) => ({ id, node })) ?? []);
  const byService = Map.groupBy(reported, ({ id }) => view.record(id)?.serviceId);
  return services.flatMap(({ service }): DetectedProblem | [] => {
    const nodes = new Set(byService.get(service.id)?.map(({ node }) => hostnameOf(node)));
    if (nodes.size === 0) return [];
    const Subject = serviceSubject(service);
    return {
      ID: `image-damaged/${service.id}`,
      Kind: "image-damaged",
      Severity: "warning",
      Subject,
      Summary: `${Subject.Name} lacks files of its image and needs a restart`,
      since: service.meta?.updatedAt ?? 0,
      alertDelay: 0,
      silencedWith: [stackOf(service) ?? Subject.Name],
      causes: () => [
        `an earlier release unpacked the image incorrectly on ${[...nodes].sort().join(", ")}`,
        `run creel service update --force ${Subject.Name}; if the problem remains, see the node's engine.log`,
      ],
    };
  });
}
