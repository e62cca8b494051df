// The addresses of the dashboard's pages, for its own links and those in alerts. Also runs in browsers.
import type { Subject } from "../api/status.ts";

/** Such as `#/services/web/logs`. */
export function href(...parts: string[]): string {
  return `#/${parts.map(encodeURIComponent).join("/")}`;
}

/** The page of a problem's or an event's subject. */
export function hrefOf({ Kind, ID, Name }: Subject): string {
  if (Kind === "service" || Kind === "stack") return href(`${Kind}s`, Name);
  if (Kind === "node") return href("nodes", ID);
  if (Kind === "route") return `${href("routes")}?q=${encodeURIComponent(Name)}`;
  return href(Kind === "cluster" ? "nodes" : "volumes");
}
