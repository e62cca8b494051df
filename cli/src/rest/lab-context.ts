import { ContextStore, DEFAULT } from "../config/contexts.ts";
import type { GlobalOptions } from "../global-options.ts";
import { contextName } from "./host.ts";

/** The metadata key that marks the context of a lab; its value is the lab's folder. */
export const LAB_DIR_KEY = "CreelLab";

/** Whether the command uses the context of a lab. */
export function isLabContext(globalOptions: GlobalOptions): boolean {
  const name = contextName(globalOptions);
  return name !== DEFAULT && new ContextStore().find(name)?.Metadata?.[LAB_DIR_KEY] !== undefined;
}
