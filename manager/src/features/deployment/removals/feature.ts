import type { ManagerFeature } from "../../../feature.ts";
import { stackOf } from "../../../state/store/mod.ts";
import { procedureController, procedureLoop } from "../../base/procedures/workflow.ts";
import { checkNotBeingRemoved, removeStack } from "./requests.ts";
import { REMOVAL } from "./steps.ts";

/** The removal of stacks. */
export const removals = {
  requests: { removeStack: { propose: removeStack, retries: true } },
  checkService(spec, _existing, { view }) {
    checkNotBeingRemoved(view, stackOf({ spec }));
    return [];
  },
  // Run before the reaper, which deletes the tasks that record failed hooks.
  firstLoops: ({ isDryRun, checks }) =>
    isDryRun ? [] : [{ name: "removals", run: procedureLoop(REMOVAL, checks) }],
  controllers: (manager) => ({ "removals from nodes": procedureController(REMOVAL, manager) }),
} satisfies ManagerFeature;
