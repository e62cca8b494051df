// Lookups of published hosts: the names whose DNS records Creel keeps pointed at the healthy nodes.
import type { PublishedHost } from "@creel/shared/gen/cluster/v1/dns.ts";
import type { WithMeta } from "@creel/shared/kind";
import { PUBLISHED_HOSTS } from "@creel/shared/kinds/dns";
import type { StoreView } from "../../../state/store/mod.ts";
import { writerOf } from "../../volume-inventory/recovery.ts";

/**
 * The hosts that this cluster updates. Hosts inherited from a backup are excluded, because the original cluster may still run.
 */
export function activeHosts(view: StoreView): WithMeta<PublishedHost>[] {
  return view.list(PUBLISHED_HOSTS).filter(({ writer }) => writer === writerOf(view));
}

/** The name itself, and then each of its parents. */
export function suffixesOf(name: string): string[] {
  return name.split(".").map((_, i, labels) => labels.slice(i).join("."));
}

/** The published name or closest wildcard that covers a host name. */
export function coveringHost(view: StoreView, name: string): WithMeta<PublishedHost> | undefined {
  const wildcards = suffixesOf(name)
    .slice(1)
    .map((parent) => `*.${parent}`);
  return [name, ...wildcards].map((id) => view.of(PUBLISHED_HOSTS).get(id)).find(Boolean);
}

/** The active published host that covers a name, if any. `ttl` is in seconds; `error` is non-empty while the provider fails. */
export function followedHost(view: StoreView, name: string): PublishedHost | undefined {
  const host = coveringHost(view, name);
  return host?.writer === writerOf(view) ? host : undefined;
}
