import { StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { PREVIEWS, previewOf } from "@creel/shared/kinds/previews";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { newProcedure, type ProcedureType } from "../../base/procedures/procedure.ts";
import { awaitTasks, isUnattended, removeObjects } from "../removals/objects.ts";
import { removalsOf } from "../removals/requests.ts";
import { endOperations } from "../removals/volumes.ts";
import { clearNodes, forgetPreview } from "./remains.ts";

/** Unlike another stack, a preview also loses its images, logs and values. */
export const PREVIEW_REMOVAL: ProcedureType<"removal"> = {
  field: "removal",
  owns: isUnattended,
  steps: [
    { name: "objects", advance: removeObjects },
    { name: "tasks", advance: awaitTasks },
    {
      name: "operations",
      advance: (round) => endOperations(round, previewOf(round.view, round.procedure.subject)?.copiedVolumes),
    },
    { name: "nodes", perform: clearNodes },
    { name: "records", advance: forgetPreview },
  ],
  // The preview may be gone, and the name may be a new preview's by now.
  isObsolete({ view, procedure, data }) {
    const preview = previewOf(view, procedure.subject);
    return preview?.state !== "removing" || preview.meta.createdAt !== data.previewCreatedAt;
  },
};

/** Starts a removal for each preview that is marked for one. */
export const previewRemovals: Loop = (view) => {
  const isCovered = (stack: string) =>
    removalsOf(view, stack).some(({ removal }) => removal?.previewCreatedAt !== undefined);
  const preview = view.list(PREVIEWS).find(({ id, state }) => state === "removing" && !isCovered(id));
  if (!preview) return { actions: [] };
  const removal = StackRemoval.fromPartial({ previewCreatedAt: preview.meta.createdAt });
  const procedure = newProcedure(view, PREVIEW_REMOVAL, {
    kind: "removal",
    subject: preview.id,
    cancellable: false,
    removal,
  });
  return { actions: [write([PROCEDURES.put(procedure, ABSENT)])] };
};
