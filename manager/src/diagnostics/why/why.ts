import { CreelError, loopFailureText, type Why } from "@creel/shared";
import { newCause } from "../causes/format.ts";
import type { DiagnosticContext } from "../causes/problem.ts";
import { whyTask } from "../causes/task.ts";
import { whyNode } from "./node.ts";
import { whyService } from "./service.ts";

/** Explains the state of a service, task or node from what the store holds. */
export function why(context: DiagnosticContext, kind: Why["kind"], id: string): Why {
  const explained = explain(context, kind, id);
  // any object may be waiting for a loop that fails
  const { failingLoops } = context.view.cluster();
  const failures = failingLoops.map((each) => newCause("loop-failed", each.since, loopFailureText(each)));
  return { ...explained, causes: [...failures, ...explained.causes] };
}

function explain(context: DiagnosticContext, kind: Why["kind"], id: string): Why {
  const { view, now } = context;
  if (kind === "service") {
    const service = view.service(id);
    if (!service) throw new CreelError("no_such_service", { id });
    return whyService(context, service);
  }
  if (kind === "task") {
    const task = view.record(id);
    if (!task) throw new CreelError("no_such_task", { id });
    return whyTask(view, task, now);
  }
  return whyNode(context, view.requireNode(id));
}
