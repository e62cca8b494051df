import { invalid } from "@creel/shared";
import { NodeResources } from "@creel/shared/gen/cluster/v1/objects.ts";

/** A node's generic resources: named (`gpu=uuid1`, `gpu=uuid2`) or counted (`ssd=3`). */
export type GenericResources = Pick<NodeResources, "generic" | "named">;

/** Parses `KIND=VALUE` entries like dockerd: a number is a count, any other value the name of one resource. */
export function parseGenericResources(entries: string[]): GenericResources {
  const bad = (entry: string, reason: string) => invalid(`bad generic resource ${entry}: ${reason}`);
  const { generic, named } = NodeResources.fromPartial({});
  for (const entry of entries) {
    const [, kind, value] = /^([^=,\s]+)=([^=,\s]+)$/.exec(entry) ?? [];
    if (kind === undefined || value === undefined) throw bad(entry, "write KIND=NUMBER or KIND=NAME");
    if (kind === "cpu" || kind === "memory") throw bad(entry, `${kind} is detected automatically`);
    const counted = /^\d{1,15}$/.test(value);
    if ((counted ? named : generic)[kind] !== undefined) {
      throw bad(entry, `${kind} has both a number and names: use one of them`);
    }
    if (counted) generic[kind] = Number(value);
    else {
      const names = named[kind]?.names ?? [];
      if (!names.includes(value)) named[kind] = { names: [...names, value] };
    }
  }
  return { generic, named };
}
