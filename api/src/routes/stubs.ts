import { CreelError } from "@creel/shared";
import type { RouteTable } from "../http/route-table.ts";

/**
 * Plugins, which Creel does not have: lists are empty and lookups fail with "not found", so that clients that search all
 * kinds of objects (`docker inspect NAME`) continue with the next.
 */
export function stubRoutes(routes: RouteTable): void {
  routes.add("GET /plugins", "admin:plugin", () => []);
  routes.add("GET /plugins/*name/json", "admin:plugin", ({ params: { name } }) => {
    throw new CreelError("no_such_plugin", { name });
  });
}
