import type { ClusterPlugin, Plugin } from "@creel/shared/api/plugins";
import { type Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterPlugin as StoredPlugin } from "@creel/shared/gen/cluster/v1/plugins.ts";
import type { Plugin as EnginePlugin } from "@creel/shared/gen/engine/v1/plugin.ts";
import { storedConfig } from "../plugins/config.ts";
import { readSettings, settingsOf } from "../plugins/settings.ts";

/** Converts a managed plugin. Its settings may contain passwords, so only admins see them. */
export function toPlugin(plugin: EnginePlugin, isAdmin: boolean): Plugin {
  const config = storedConfig(plugin.config);
  const settings = settingsOf(config, readSettings(plugin.settings).values);
  return {
    Id: plugin.id,
    Name: plugin.name,
    Enabled: plugin.enabled,
    ...(plugin.reference !== "" && { PluginReference: plugin.reference }),
    Settings: isAdmin
      ? settings
      : { ...settings, Args: [], Env: settings.Env.map((entry) => entry.split("=")[0]) },
    Config: config,
  };
}

/** Converts a plugin of the cluster, with what the nodes report of it. */
export function toClusterPlugin({ id, meta, reference, digest }: StoredPlugin, nodes: Node[]): ClusterPlugin {
  const stateOf = (node: Node): Pick<ClusterPlugin["Nodes"][number], "State" | "Error"> => {
    if (node.status?.state !== NodeState.NODE_STATE_READY) return { State: "down" };
    const reported = node.description?.clusterPlugins?.plugins.find(({ name }) => name === id);
    if (!reported || reported.version !== meta?.version) return { State: "pending" };
    return reported.error === "" ? { State: "enabled" } : { State: "failed", Error: reported.error };
  };
  const Nodes = nodes.map((node) => ({
    ID: node.id,
    Hostname: node.description?.hostname ?? "",
    ...stateOf(node),
  }));
  return {
    Name: id,
    PluginReference: reference,
    Digest: digest,
    Nodes: Nodes.sort((a, b) => (a.Hostname < b.Hostname ? -1 : 1)),
  };
}
