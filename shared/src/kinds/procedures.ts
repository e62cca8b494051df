import { Procedure } from "../gen/creel/cluster/v1/procedures.ts";
import type { Feature } from "../release/features.ts";
import { defineKind, type Kind } from "./kind.ts";

/** Removals of stacks, drains and retirements: those under way, and the last ones that have ended. */
export const PROCEDURES: Kind<Procedure> = defineKind("procedure", Procedure);

/** Managers that run procedures. */
export const RUNNING_PROCEDURES: Feature = { what: "this operation", level: 4 };

/** The number in a procedure's id. Later procedures have higher ones. */
export function procedureNumber({ id }: Procedure): number {
  return Number(id.slice(id.lastIndexOf("-") + 1));
}
