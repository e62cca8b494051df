import type { ScopedObject } from "@creel/shared/api/stack-records";
import { STACK_LABEL } from "@creel/shared/stack";
import { scopedTo } from "@creel/shared/stack-scope";
import { type ResourceReferences, usesOf } from "../environments/overlap.ts";
import type { Client } from "../rest/client.ts";

type Labelled = { Name: string; Labels?: Record<string, string> | null };

/**
 * Computes a stack's scope from labels and specs, for 0.4.0 managers, which lack the scope route and do not report volume
 * labels.
 */
export async function scopeByClient(client: Client, stack: string): Promise<ScopedObject[]> {
  const [services, networks, secrets, configs, volumes] = await Promise.all([
    client.call("GET /services"),
    client.call("GET /networks"),
    client.call("GET /secrets"),
    client.call("GET /configs"),
    client.call("GET /creel/volumes"),
  ]);
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]));
  const uses = services.flatMap(({ Spec }) =>
    usesOf([Spec as ResourceReferences], networkNames)
      .filter(({ isReadOnly }) => !isReadOnly)
      .map(({ kind, name }) => ({
        kind: kind === "path" ? "volume" : kind,
        name,
        user: Spec.Labels?.[STACK_LABEL] ?? "",
      })),
  );
  const scoped = (Kind: ScopedObject["Kind"], { Name, Labels }: Labelled, ID?: string): ScopedObject => {
    const users = uses.filter(({ kind, name }) => kind === Kind && name === Name).map(({ user }) => user);
    return scopedTo(stack, { Kind, Name, ID, owners: [Labels?.[STACK_LABEL] ?? []].flat(), users });
  };
  const mounted = uses.filter(({ kind }) => kind === "volume").map(({ name }) => name);
  return [
    ...services.map(({ ID, Spec }) => scoped("service", Spec, ID)),
    ...networks.map((network) => scoped("network", network, network.Id)),
    ...secrets.map(({ ID, Spec }) => scoped("secret", Spec, ID)),
    ...configs.map(({ ID, Spec }) => scoped("config", Spec, ID)),
    ...[...new Set([...volumes.map(({ Name }) => Name), ...mounted])].map((Name) =>
      scoped("volume", { Name }),
    ),
  ];
}
