import type { StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { previewOf } from "@creel/shared/kinds/previews";
import type { ProcedureType } from "../procedures/procedure.ts";
import { awaitTasks, checkHooks, removeObjects } from "./objects.ts";
import { clearNodes, forgetPreview } from "./preview-remains.ts";
import { awaitReports, endOperations, listVolumes, removeVolumes } from "./volumes.ts";

const isPreview = ({ previewCreatedAt }: StackRemoval): boolean => previewCreatedAt !== undefined;
const hasVolumes = ({ volumes }: StackRemoval): boolean => volumes.length > 0;

/** The removal of a stack. A preview also loses its images, logs and values, and nothing makes its removal fail. */
export const REMOVAL: ProcedureType<"removal"> = {
  field: "removal",
  steps: [
    { name: "objects", advance: removeObjects },
    { name: "tasks", advance: awaitTasks },
    { name: "hooks", applies: (data) => data.hookFailed && !isPreview(data), advance: checkHooks },
    {
      name: "operations",
      applies: (data) => Boolean(data.selection) || isPreview(data),
      advance: endOperations,
    },
    { name: "inventory", applies: (data) => Boolean(data.selection), advance: listVolumes },
    { name: "volumes", applies: hasVolumes, perform: removeVolumes },
    { name: "reports", applies: hasVolumes, advance: awaitReports },
    { name: "nodes", applies: isPreview, perform: clearNodes },
    { name: "records", applies: isPreview, advance: forgetPreview },
  ],
  // A leader of release 0.4.0 may have finished it, and the name may be a new preview's by now.
  isObsolete({ view, procedure, data }) {
    const preview = previewOf(view, procedure.subject);
    return (
      isPreview(data) && (preview?.state !== "removing" || preview.meta.createdAt !== data.previewCreatedAt)
    );
  },
};
