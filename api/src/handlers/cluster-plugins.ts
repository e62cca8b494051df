import { CreelError } from "@creel/shared";
import { ClusterPluginSchema } from "@creel/shared/api/plugins";
import { write } from "@creel/shared/kind";
import { CLUSTER_PLUGINS } from "@creel/shared/kinds/plugins";
import { pluginName } from "@creel/shared/plugins";
import type { ApiContext } from "../context.ts";
import { AUTH_HEADER, readRegistryAuth } from "../http/registry-auth.ts";
import type { RestTable } from "../http/rest-table.ts";
import { toClusterPlugin } from "../map/plugin.ts";
import { checkGranted } from "../plugins/config.ts";
import { withAssignments } from "../plugins/settings.ts";
import { bodyOf } from "../schema/body.ts";
import { localName, managedPlugins } from "./plugins.ts";

const readInstall = bodyOf(ClusterPluginSchema);

/** Cluster-wide plugins. The managers only store the list; each node installs them itself. */
export function clusterPluginHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster } = context;
  const plugins = managedPlugins(context);
  const find = async (name: string) => {
    const view = await cluster.view({ linearizable: true });
    const plugin = view.of(CLUSTER_PLUGINS).get(pluginName(name));
    if (!plugin) throw new CreelError("no_such_plugin", { name });
    return toClusterPlugin(plugin, view.nodes());
  };

  rest.add("GET /creel/plugins", "read:plugin", async () => {
    const view = await cluster.view({ linearizable: true });
    return view
      .of(CLUSTER_PLUGINS)
      .list()
      .map((plugin) => toClusterPlugin(plugin, view.nodes()));
  });

  rest.add("POST /creel/plugins/install", "admin:plugin", async ({ body, headers }) => {
    const { Remote, Name, Privileges, Settings } = readInstall(body);
    const [id, settings] = [localName(Name, Remote), Settings ?? []];
    const { config, ...remote } = await plugins.resolve(Remote, readRegistryAuth(headers[AUTH_HEADER]));
    checkGranted(Remote, config, Privileges ?? []);
    withAssignments(config, {}, settings);
    await cluster.control(write([CLUSTER_PLUGINS.put({ id, meta: undefined, ...remote, settings })]));
    return find(id);
  });

  rest.add("DELETE /creel/plugins/*name", "admin:plugin", async ({ params }, reply) => {
    await cluster.control(write([CLUSTER_PLUGINS.remove((await find(params.name)).Name)]));
    return reply.code(204).send();
  });
}
