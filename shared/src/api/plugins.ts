/** The routes of plugins. */
export interface PluginRoutes {
  "GET /plugins": { response: never[] };
  "GET /plugins/*name/json": { response: never };
}
