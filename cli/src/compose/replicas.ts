import { policyOfService } from "../policy.ts";
import type { Service } from "./model.ts";

/** Whether no two tasks of the service run at the same time. */
export function hasOneTask({ deploy = {}, scale, labels }: Service): boolean {
  const startsFirst = [deploy.update_config, deploy.rollback_config].some(
    (each) => each?.order === "start-first",
  );
  const maxReplicas = policyOfService({ labels, deploy }).wantedScaling?.max ?? deploy.replicas ?? scale ?? 1;
  return !deploy.mode?.startsWith("global") && maxReplicas <= 1 && !startsFirst;
}
