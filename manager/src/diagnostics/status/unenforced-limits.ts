import { unenforcedInTasks } from "../../orchestration/scheduler/mod.ts";
import { type StoreView, stackOf } from "../../state/store/mod.ts";
import { type DetectedProblem, serviceSubject } from "../causes/problem.ts";

/** Services with tasks on nodes that cannot enforce their limits. */
export function unenforcedLimitProblems(view: StoreView): DetectedProblem[] {
  return [...unenforcedInTasks(view)].flatMap(([id, texts]): DetectedProblem | [] => {
    const service = view.service(id);
    if (!service) return [];
    const Subject = serviceSubject(service);
    return {
      ID: `limit-not-enforced/${id}`,
      Kind: "limit-not-enforced",
      Severity: "warning",
      Subject,
      Summary: `${Subject.Name} has a limit that is not enforced`,
      since: service.meta?.updatedAt ?? 0,
      alertDelay: 0,
      silencedWith: [stackOf(service) ?? Subject.Name],
      causes: () => texts,
    };
  });
}
