// The read-only interface to the previews feature.
import { previewOf } from "@creel/shared/kinds/previews";
import type { StoreView } from "../store/mod.ts";

/** Whether the stack expires with its data. It gets no alerts, backups or standby copies. */
export function isPreview(view: StoreView, stack: string | undefined): boolean {
  return previewOf(view, stack) !== undefined;
}
