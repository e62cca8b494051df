import { invalid } from "@creel/shared";
import type { PluginConfig, PluginSettings } from "@creel/shared/api/plugins";

/** The settings that creeld stores in the engine with a plugin. */
export interface StoredSettings {
  /** The values that were set, by `NAME.FIELD`. They survive an upgrade. */
  values: Record<string, string>;
  /** The version of the cluster's plugin that it was installed from. */
  clusterVersion?: number;
}

/** Parses the stored settings, which are empty for a new plugin. */
export function readSettings(json: string): StoredSettings {
  return json === "" ? { values: {} } : JSON.parse(json);
}

/** The values after `docker plugin set`, whose arguments are `NAME=VALUE` or `NAME.FIELD=VALUE`. */
export function withAssignments(
  config: PluginConfig,
  values: StoredSettings["values"],
  assignments: string[],
): StoredSettings["values"] {
  const settable = [
    ...(config.Env ?? []).map((each) => ({ ...each, field: "value" })),
    ...(config.Mounts ?? []).map((each) => ({ ...each, field: "source" })),
    ...(config.Linux?.Devices ?? []).map((each) => ({ ...each, field: "path" })),
    { ...config.Args, field: "value" },
  ];
  const changed = { ...values };
  for (const assignment of assignments) {
    const [key = "", value = ""] = assignment.split(/=(.*)/s);
    if (key === "") throw invalid(`invalid setting ${JSON.stringify(assignment)}: write it as NAME=VALUE`);
    const found =
      settable.find(({ Name }) => key === Name) ??
      settable.find(({ Name }) => key.replace(/\.[^.]*$/, "") === Name);
    if (!found) throw invalid(`setting "${key}" not found in the plugin configuration`);
    const full = `${found.Name}.${found.field}`;
    if (!found.Settable?.includes(found.field) || ![found.Name, full].includes(key))
      throw invalid(`"${key}" is not settable`);
    changed[full] = value;
  }
  return changed;
}

/** The configuration's defaults with the values that were set. */
export function settingsOf(config: PluginConfig, values: StoredSettings["values"]): PluginSettings {
  // an upgrade may have made a setting read-only
  const given = (
    { Name, Settable }: NonNullable<PluginConfig["Args"]> | NonNullable<PluginConfig["Env"]>[number],
    field: string,
  ) => (Settable?.includes(field) ? values[`${Name}.${field}`] : undefined);
  return {
    Mounts: (config.Mounts ?? []).map((mount) => ({
      ...mount,
      Source: given(mount, "source") ?? mount.Source ?? null,
    })),
    Env: (config.Env ?? []).flatMap((variable) => {
      const value = given(variable, "value") ?? variable.Value;
      return typeof value === "string" ? [`${variable.Name}=${value}`] : [];
    }),
    Args:
      given(config.Args ?? {}, "value")
        ?.split(" ")
        .filter(Boolean) ??
      config.Args?.Value ??
      [],
    Devices: (config.Linux?.Devices ?? []).map((device) => ({
      ...device,
      Path: given(device, "path") ?? device.Path ?? null,
    })),
  };
}
