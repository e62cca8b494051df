import { invalid } from "@creel/shared";
import type { ReservedResource } from "@creel/shared/api/service-spec";
import type * as Api from "@creel/shared/api/services";
import type { GenericResource, NodeResources, Reservations } from "@creel/shared/gen/cluster/v1/objects.ts";
import { nonEmpty } from "./empty.ts";

/** A node's generic resources in Docker's format; undefined if there are none. */
export function toNodeGeneric(
  resources: Pick<NodeResources, "generic" | "named">,
): Api.GenericResource[] | undefined {
  const { generic, named } = resources;
  return nonEmpty([
    ...Object.entries(named).flatMap(([kind, { names }]) => names.map((name) => toNamed(kind, name))),
    ...Object.entries(generic).map(([kind, count]) => toDiscrete(kind, count)),
  ]);
}

/** The generic resources assigned to a task; undefined if there are none. */
export function toTaskGeneric(resources: GenericResource[]): Api.GenericResource[] | undefined {
  return nonEmpty(
    resources.flatMap(({ kind, count, names }) =>
      names.length > 0 ? names.map((name) => toNamed(kind, name)) : [toDiscrete(kind, count)],
    ),
  );
}

/** A service's reservations: for each kind, a count of unnamed resources, and the named ones. */
export function toReservedGeneric({ generic, named }: Reservations): Api.GenericResource[] | undefined {
  return nonEmpty(
    Object.entries(generic).flatMap(([kind, count]) => {
      const names = named.find((each) => each.kind === kind)?.names ?? [];
      const any = count > names.length ? [toDiscrete(kind, count - names.length)] : [];
      return [...any, ...names.map((name) => toNamed(kind, name))];
    }),
  );
}

/** Converts a service's reservations. Named resources also count towards their kind's total. */
export function fromReservedGeneric(resources: ReservedResource[]): Pick<Reservations, "generic" | "named"> {
  const kinds = new Map<string, GenericResource>();
  for (const { DiscreteResourceSpec: any, NamedResourceSpec: one } of resources) {
    const kind = (any ?? one)?.Kind;
    if (kind === undefined || (any && any.Value < 1)) {
      throw invalid(
        `invalid generic-resource ${kind ?? ""}=${any?.Value ?? ""}: the number must be at least 1`,
      );
    }
    const reserved = kinds.get(kind) ?? { kind, count: 0, names: [] };
    kinds.set(kind, reserved);
    if (any) reserved.count += any.Value;
    else if (one && !reserved.names.includes(one.Value)) {
      reserved.count += 1;
      reserved.names.push(one.Value);
    }
  }
  const all = [...kinds.values()];
  return {
    generic: Object.fromEntries(all.map(({ kind, count }) => [kind, count])),
    named: all.filter(({ names }) => names.length > 0).map((each) => ({ ...each, count: each.names.length })),
  };
}

function toDiscrete(kind: string, count: number): Api.GenericResource {
  return { DiscreteResourceSpec: { Kind: kind, Value: count } };
}

function toNamed(kind: string, name: string): Api.GenericResource {
  return { NamedResourceSpec: { Kind: kind, Value: name } };
}
