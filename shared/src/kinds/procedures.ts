import { Procedure } from "../gen/creel/cluster/v1/procedures.ts";
import type { Feature } from "../release/features.ts";
import { defineKind, type Kind } from "./kind.ts";

/** Running and recently finished stack removals, drains, retirements and migrations. */
export const PROCEDURES: Kind<Procedure> = defineKind("procedure", Procedure);

/** The feature level at which managers can run procedures. */
export const RUNNING_PROCEDURES: Feature = { what: "this operation", level: 4 };

/** The number in a procedure's id. Later procedures have higher ones. */
export function procedureNumber({ id }: Procedure): number {
  return Number(id.slice(id.lastIndexOf("-") + 1));
}
