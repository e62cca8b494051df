import { invalid } from "@creel/shared/errors";
import { clusterName } from "../../../compose/convert/names.ts";
import { escapeUnlessTemplate } from "../../../compose/convert/text.ts";
import type { StackObjects } from "../../../compose/existing.ts";
import type { Selection } from "./load.ts";

/** Throws if an `env_file` would override a stored variable, unless the service runs with the file's value already. */
export function refuseOverriddenValues({ name, stack, keys }: Selection, { services }: StackObjects): void {
  const lines = stack.overriddenValues.flatMap(({ key, variable }) => {
    const running = services.find(({ Spec }) => Spec.Name === clusterName(name, key));
    const entry = escapeUnlessTemplate(`${variable}=${stack.model.services[key]?.environment?.[variable]}`);
    if (!keys.includes(key) || running?.Spec.TaskTemplate.ContainerSpec.Env?.includes(entry)) return [];
    return `  service ${key}: to use the stored value, add ${variable}: \${${variable}} under environment`;
  });
  if (lines.length === 0) return;
  throw invalid(
    [
      "nothing was deployed, because an env_file would override variables that are stored in the cluster:",
      ...lines,
      "To use the file's value, move it under environment, or remove the stored one with creel env rm",
    ].join("\n"),
  );
}
