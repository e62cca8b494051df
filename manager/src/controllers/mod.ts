import type { ManagerDependencies } from "../startup/dependencies.ts";
import type { NamedController } from "./controller.ts";

/** All controllers: each term of leadership starts with a new set. They do I/O only through the dependencies. */
export function createControllers(_dependencies: ManagerDependencies): NamedController[] {
  return [];
}
