import { CreelError } from "@creel/shared";
import { clusterLevel, versionOfLevel } from "@creel/shared/features";
import type { StoreView } from "../../state/store/mod.ts";

/** The error for a node whose release is older than the cluster's version. */
export function nodeTooOldError(name: string, view: StoreView): CreelError {
  const version = versionOfLevel(clusterLevel(view.cluster()));
  return new CreelError("node_too_old", { node: name, version });
}

/** Throws if a release of this level cannot be a node of the cluster. */
export function requireClusterLevel(name: string, level: number, view: StoreView): void {
  if (level < clusterLevel(view.cluster())) throw nodeTooOldError(name, view);
}
