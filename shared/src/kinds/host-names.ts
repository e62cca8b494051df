import { createHash } from "node:crypto";
import { HostNames } from "../gen/creel/cluster/v1/stack_records.ts";
import { defineKind } from "./kind.ts";

/** The services whose replicas keep their host names, by service name. */
export const HOST_NAMES = defineKind("host-names", HostNames);

const MAX_LENGTH = 63;

/** The host name of a slot, or of a global service's task on a node. */
export function keptHostname({ id, inherited }: HostNames, replica: number | string): string {
  return inherited[replica] ?? asHostname(`${id}-${replica}`);
}

/** Users' data contains these names, so this function must never change. */
function asHostname(text: string): string {
  const name = text.toLowerCase().replace(/[^a-z0-9]/g, "-");
  if (name.length <= MAX_LENGTH) return name;
  return `${name.slice(0, MAX_LENGTH - 9)}-${createHash("sha256").update(text).digest("hex").slice(0, 8)}`;
}
