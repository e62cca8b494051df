import type { StoreView } from "../../state/store/mod.ts";

/** Docker's name of every cluster. */
export const DEFAULT_NAME = "default";
/** Set by `creel cluster create`. */
const NAME_LABEL = "creel.cluster";

/** The cluster's display name; {@link DEFAULT_NAME} if none was set. */
export function clusterName(view: StoreView): string {
  const { name = "", labels = {} } = view.cluster().spec ?? {};
  return (name === DEFAULT_NAME && labels[NAME_LABEL]) || name;
}
