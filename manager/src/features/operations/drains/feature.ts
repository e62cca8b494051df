import { NODE_PAUSES } from "@creel/shared/kinds/routes";
import type { ManagerFeature } from "../../../feature.ts";
import { procedureController, procedureLoop } from "../../base/procedures/workflow.ts";
import { drainNode } from "./requests.ts";
import { DRAIN } from "./steps.ts";

/** Drains and retirements of nodes. */
export const drains = {
  requests: { drainNode: { propose: drainNode, retries: true } },
  loops: ({ isDryRun, checks }) => (isDryRun ? [] : [{ name: "drains", run: procedureLoop(DRAIN, checks) }]),
  controllers: (manager) => ({ retirements: procedureController(DRAIN, manager) }),
  storedTimes: [{ kind: NODE_PAUSES, deadlines: ["until"] }],
} satisfies ManagerFeature;
