import type { StackRemoval } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { ProcedureType } from "../../base/procedures/procedure.ts";
import { awaitTasks, checkHooks, isUnattended, removeObjects } from "./objects.ts";
import { awaitReports, endOperations, listVolumes, removeVolumes } from "./volumes.ts";

const hasVolumes = ({ volumes }: StackRemoval): boolean => volumes.length > 0;

/** The removal of a stack. */
export const REMOVAL: ProcedureType<"removal"> = {
  field: "removal",
  owns: (data) => !isUnattended(data),
  steps: [
    { name: "objects", advance: removeObjects },
    { name: "tasks", advance: awaitTasks },
    { name: "hooks", applies: (data) => data.hookFailed, advance: checkHooks },
    {
      name: "operations",
      applies: (data) => Boolean(data.selection),
      advance: (round) => endOperations(round, round.data.selection?.declared),
    },
    { name: "inventory", applies: (data) => Boolean(data.selection), advance: listVolumes },
    { name: "volumes", applies: hasVolumes, perform: removeVolumes },
    { name: "reports", applies: (data) => Boolean(data.selection), advance: awaitReports },
  ],
};
