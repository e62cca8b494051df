import type { AvailablePlugin } from "../gen/creel/engine/v1/engine.ts";
import type { PluginsServer } from "../gen/creel/engine/v1/plugin.ts";
import type { PromiseClient } from "../grpc/promise-client.ts";
import { familiarName, withDefaultTag } from "../services/image-reference.ts";

/** The kinds of plugins that Creel uses, with their names in `docker info` and `docker node inspect`. */
export const PLUGIN_KINDS = {
  authz: "Authorization",
  ipamdriver: "IPAM",
  logdriver: "Log",
  networkdriver: "Network",
  secretprovider: "Secret",
  volumedriver: "Volume",
} as const;

/** A kind of plugins. */
export type PluginKind = keyof typeof PLUGIN_KINDS;

/** A call of a plugin: a managed one that is enabled, or one that runs by itself. */
export interface PluginCall {
  name: string;
  kind: PluginKind;
  /** For example `AuthZPlugin.AuthZReq`. */
  method: string;
  body: object;
  /** Includes the wait for a plugin that is starting. */
  timeoutMs: number;
}

/** For the engine to report that the plugin is late. */
const MARGIN_MS = 5_000;

/**
 * Calls a plugin, and resolves with its answer. Rejects with `no_such_plugin`, or with `plugin_failed` if it is away, late,
 * or answers with an error or no JSON object.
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

/** The plugins as a node's description has them: `Volume/rclone:latest`. */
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
