import type { FilterQuery, LogQuery, Output, Tar } from "./common.ts";
import type { ProgressLine } from "./images.ts";
import { maybe, type Static, Type } from "./schema.ts";

const Text = maybe(Type.String());
const Strings = maybe(Type.Array(Type.String()));
const Flag = maybe(Type.Boolean());
const setting = { Name: Text, Description: Text, Settable: Strings };

/** A plugin's config.json. */
export const PluginConfigSchema = Type.Object({
  Description: Text,
  Documentation: Text,
  Interface: maybe(Type.Object({ Socket: Text, Types: Strings, ProtocolScheme: Text })),
  Entrypoint: Strings,
  WorkDir: Text,
  Network: maybe(Type.Object({ Type: Text })),
  Linux: maybe(
    Type.Object({
      Capabilities: Strings,
      AllowAllDevices: Flag,
      Devices: maybe(Type.Array(Type.Object({ ...setting, Path: Text }))),
    }),
  ),
  PropagatedMount: Text,
  IpcHost: Flag,
  PidHost: Flag,
  Mounts: maybe(
    Type.Array(Type.Object({ ...setting, Source: Text, Destination: Text, Type: Text, Options: Strings })),
  ),
  Env: maybe(Type.Array(Type.Object({ ...setting, Value: Text }))),
  Args: maybe(Type.Object({ ...setting, Value: Strings })),
  rootfs: maybe(Type.Object({ type: Text, diff_ids: Strings })),
});

/** A plugin's config.json. */
export type PluginConfig = Static<typeof PluginConfigSchema>;

/** The privileges that a user grants to a plugin. They must match those that it requests. */
export const PrivilegesSchema = Type.Array(
  Type.Object({ Name: Type.String(), Description: Text, Value: Strings }),
);

/** Settings of a plugin: `NAME=VALUE`, or `NAME.FIELD=VALUE`. */
export const PluginSettingsSchema = Type.Array(Type.String());

/** The body of POST /creel/plugins/install. */
export const ClusterPluginSchema = Type.Object({
  Remote: Type.String(),
  Name: Text,
  Privileges: maybe(PrivilegesSchema),
  Settings: maybe(PluginSettingsSchema),
});

/** A kind of host access that a plugin requires. */
export interface Privilege {
  Name: string;
  Description: string;
  Value: string[];
}

/** A plugin's effective settings: the defaults of its configuration, plus overrides. */
export interface PluginSettings {
  Mounts: NonNullable<PluginConfig["Mounts"]>;
  Env: string[];
  Args: string[];
  Devices: NonNullable<NonNullable<PluginConfig["Linux"]>["Devices"]>;
}

/** A managed plugin of one node. */
export interface Plugin {
  Id: string;
  Name: string;
  Enabled: boolean;
  /** Where it was pulled from. */
  PluginReference?: string;
  /** Only admins get the values of variables, and the arguments. */
  Settings: PluginSettings;
  Config: PluginConfig;
}

/** A plugin to be installed on every node. */
export interface ClusterPlugin {
  Name: string;
  PluginReference: string;
  Digest: string;
  Nodes: { ID: string; Hostname: string; State: "enabled" | "pending" | "failed" | "down"; Error?: string }[];
}

type Force = { force?: boolean };

/** The REST routes of plugins. */
export interface PluginApi {
  "GET /plugins": { query: FilterQuery; response: Plugin[] };
  "GET /plugins/privileges": { query: { remote: string }; response: Privilege[] };
  "POST /plugins/pull": {
    query: { remote: string; name?: string };
    body: Static<typeof PrivilegesSchema>;
    lines: ProgressLine;
  };
  "POST /plugins/create": { query: { name: string }; upload: Tar; status: 204 };
  "GET /plugins/*name/json": { response: Plugin };
  "DELETE /plugins/*name": { query: Force; response: Plugin };
  "POST /plugins/*name/enable": { query: { timeout?: number } };
  "POST /plugins/*name/disable": { query: Force };
  "POST /plugins/*name/upgrade": {
    query: { remote: string };
    body: Static<typeof PrivilegesSchema>;
    lines: ProgressLine;
  };
  "POST /plugins/*name/push": { lines: ProgressLine };
  "POST /plugins/*name/set": { body: Static<typeof PluginSettingsSchema>; status: 204 };
  /** The output of an enabled plugin on this node. */
  "GET /creel/plugins/*name/logs": { query: LogQuery; media: Output };
  /** Lists the cluster-wide plugins, with their state on each node. */
  "GET /creel/plugins": { response: ClusterPlugin[] };
  /** Installs and enables a plugin on every node, including nodes that join later. Replaces a plugin of the same name. */
  "POST /creel/plugins/install": { body: Static<typeof ClusterPluginSchema>; response: ClusterPlugin };
  /** Removes a plugin from every node, once it is no longer in use there. */
  "DELETE /creel/plugins/*name": { status: 204 };
}
