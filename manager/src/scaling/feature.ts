import type { ManagerFeature } from "../feature.ts";
import { checkRule } from "./checks.ts";

/** Services whose number of replicas follows a rule. */
export const scaling = {
  checkService: checkRule,
} satisfies ManagerFeature;
