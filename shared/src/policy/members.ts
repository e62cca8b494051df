import { invalid } from "../errors/error.ts";
import type { Members } from "../gen/creel/cluster/v1/objects.ts";
import type { Settings } from "./settings.ts";
import type { PolicySpec } from "./spec.ts";

/** Resolves the `creel.members` labels of a clustered application. Undefined without them; throws if they are inconsistent. */
export function resolveMembers(settings: Settings, { mode, task, update }: PolicySpec): Members | undefined {
  // older clients give a one-off task the labels of the service's containers
  if (settings.has("creel.run")) return undefined;
  const primary = settings.get("creel.members.primary");
  const serving = settings.get("creel.members.serving");
  if (primary && serving)
    throw invalid("use either the label creel.members.primary or creel.members.serving");
  if (!settings.get("creel.members")) {
    if (!primary && !serving) return undefined;
    throw invalid(
      `the label creel.members.${primary ? "primary" : "serving"} needs the label creel.members=true`,
    );
  }
  if (mode?.$case !== "replicated")
    throw invalid("the label creel.members is for services with replicas, not for global services or jobs");
  if (!task?.members)
    settings.conflict(
      "members",
      "the label creel.members was deployed through an older release, which did not support it: deploy again",
    );
  else if (update?.order === "start-first" || (update?.parallelism ?? 1) > 1)
    settings.ignored(
      "its members are updated one at a time, and each stops first, whatever order and parallelism say",
    );
  return { check: primary ?? serving ?? [], hasPrimary: primary !== undefined };
}
