import type { Service } from "./model.ts";

/** Whether no two tasks of the service run at the same time. */
export function hasOneTask({ deploy = {}, scale }: Service): boolean {
  const startsFirst = [deploy.update_config, deploy.rollback_config].some(
    (each) => each?.order === "start-first",
  );
  return !deploy.mode?.startsWith("global") && (deploy.replicas ?? scale ?? 1) <= 1 && !startsFirst;
}
