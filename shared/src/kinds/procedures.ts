import { Procedure } from "../gen/creel/cluster/v1/procedures.ts";
import { defineKind, type Kind } from "./kind.ts";

/** Running and recently finished stack removals, drains, retirements and migrations. */
export const PROCEDURES: Kind<Procedure> = defineKind("procedure", Procedure);

/** The number in a procedure's id. Later procedures have higher ones. */
export function procedureNumber({ id }: Procedure): number {
  return Number(id.slice(id.lastIndexOf("-") + 1));
}
