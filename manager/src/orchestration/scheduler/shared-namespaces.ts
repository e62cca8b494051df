import { joinedServices } from "@creel/shared/stack";
import { isLive, occupiesNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";
import type { DataNodes } from "./requirements.ts";

/** Narrows the nodes of a task to those with a task of each service whose namespaces it shares. */
export function restrictToNamespaceOwners(
  view: StoreView,
  task: TaskRecord,
  nodes: DataNodes | undefined,
): DataNodes | undefined {
  return joinedServices(task.spec.container).reduce((found, name) => {
    const tasks = view
      .recordsOfService(view.serviceByName(name)?.id ?? "")
      .filter((each) => isLive(each) && occupiesNode(each));
    const ids = tasks.map(({ nodeId }) => nodeId).filter((id) => found?.ids.has(id) ?? true);
    const text = `it must run on the same node as a task of ${name}, whose namespaces it shares`;
    return { ids: new Set(ids), text: found ? `${found.text}; ${text}` : text };
  }, nodes);
}
