import type { ManagerFeature } from "../../../feature.ts";
import { procedureController, procedureLoop } from "../../base/procedures/workflow.ts";
import { awaitsCopy } from "./copy.ts";
import { previewExpiry } from "./expiry.ts";
import { checkIsolation } from "./isolation.ts";
import { checkTaskLimit, fitContent, fitService } from "./limits.ts";
import { PREVIEW_REMOVAL, previewRemovals } from "./removal.ts";
import { openPreview, removePreview, withPreview } from "./requests.ts";
import { PREVIEW_WRITES } from "./writes.ts";

/** Temporary, resource-limited stacks for previewing a branch. */
export const previews = {
  requests: {
    openPreview: { propose: openPreview, retries: true },
    removePreview: { propose: removePreview, retries: true },
  },
  writes: PREVIEW_WRITES,
  fitService,
  fitDeployment: fitContent,
  extendDeployment: withPreview,
  holdDeployment: awaitsCopy,
  checkService(spec, existing, { view }) {
    checkTaskLimit(spec, existing?.spec, view);
    return checkIsolation(spec, existing?.spec, view);
  },
  loops: ({ isDryRun }) => (isDryRun ? [] : [{ name: "previews", run: previewExpiry }]),
  // Run before the reaper, which deletes the tasks that record failed hooks.
  firstLoops: ({ isDryRun, checks }) =>
    isDryRun
      ? []
      : [
          { name: "preview removal steps", run: procedureLoop(PREVIEW_REMOVAL, checks) },
          { name: "preview removals", run: previewRemovals },
        ],
  controllers: (manager) => ({
    "preview removals from nodes": procedureController(PREVIEW_REMOVAL, manager),
  }),
} satisfies ManagerFeature;
