import { PREVIEWING } from "@creel/shared/kinds/previews";
import type { ManagerFeature } from "../feature.ts";
import { previewExpiry } from "./expiry.ts";
import { checkIsolation } from "./isolation.ts";
import { checkTasks, fitService } from "./limits.ts";
import { openPreview, removePreview } from "./requests.ts";
import { PREVIEW_WRITES } from "./writes.ts";

/** Stacks that show a branch for a while, within limits. */
export const previews = {
  requests: {
    openPreview: { propose: openPreview, needs: PREVIEWING, retries: true },
    removePreview: { propose: removePreview, needs: undefined, retries: true },
  },
  writes: PREVIEW_WRITES,
  fitService,
  checkService(spec, existing, { view }) {
    checkTasks(spec, existing?.spec, view);
    return checkIsolation(spec, existing?.spec, view);
  },
  loops: ({ planning }) => (planning ? [] : [{ name: "previews", run: previewExpiry }]),
} satisfies ManagerFeature;
