import { familiarName, withDefaultTag } from "../docker/image-reference.ts";
import type { AvailablePlugin } from "../gen/creel/engine/v1/engine.ts";
import type { PluginsServer } from "../gen/creel/engine/v1/plugin.ts";
import type { PromiseClient } from "../grpc/promise-client.ts";

/** The kinds of plugins that Creel uses, with their names in `docker info` and `docker node inspect`. */
export const PLUGIN_KINDS = {
  authz: "Authorization",
  ipamdriver: "IPAM",
  logdriver: "Log",
  networkdriver: "Network",
  secretprovider: "Secret",
  volumedriver: "Volume",
} as const;

/** A plugin's capability, such as `volumedriver`. */
export type PluginKind = keyof typeof PLUGIN_KINDS;

/** A call to an enabled managed plugin, or to an unmanaged one. */
export interface PluginCall {
  name: string;
  kind: PluginKind;
  /** For example `AuthZPlugin.AuthZReq`. */
  method: string;
  body: object;
  /** Includes the wait for a plugin that is starting. */
  timeoutMs: number;
}

/** Extra time, so that the engine reports the plugin's timeout before the gRPC deadline. */
const MARGIN_MS = 5_000;

/**
 * Calls a plugin and returns its response. Rejects with `no_such_plugin`, or with `plugin_failed` if the plugin is unreachable,
 * times out, or returns an error or anything but a JSON object.
 */
export async function callPlugin(
  plugins: Pick<PromiseClient<PluginsServer>, "call">,
  { name, kind, method, body, timeoutMs }: PluginCall,
): Promise<Record<string, unknown>> {
  const request = { name, kind, method, body: JSON.stringify(body), timeoutMillis: timeoutMs };
  return JSON.parse((await plugins.call(request, { timeoutMs: timeoutMs + MARGIN_MS })).body);
}

/** The names of the plugins of a kind. */
export function pluginsOfKind(plugins: AvailablePlugin[], kind: string): string[] {
  return plugins
    .filter(({ kinds }) => kinds.includes(kind))
    .map(({ name }) => name)
    .sort();
}

/** Formats plugins for a node's description, as in `Volume/rclone:latest`. */
export function describePlugins(plugins: AvailablePlugin[]): string[] {
  return Object.entries(PLUGIN_KINDS).flatMap(([kind, shown]) =>
    pluginsOfKind(plugins, kind).map((name) => `${shown}/${name}`),
  );
}

/** Whether a node's description has a plugin, such as `Volume/rclone`. */
export function hasPlugin(described: readonly string[], wanted: string): boolean {
  if (described.includes(wanted)) return true;
  const at = wanted.indexOf("/") + 1;
  return described.includes(wanted.slice(0, at) + pluginName(wanted.slice(at)));
}

/** The name of a managed plugin as nodes show it: `rclone:latest` for `rclone` and `docker.io/library/rclone`. */
export function pluginName(name: string): string {
  return withDefaultTag(familiarName(name));
}
