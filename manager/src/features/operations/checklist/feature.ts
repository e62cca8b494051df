import type { ManagerFeature } from "../../../feature.ts";
import { clusterChecks } from "./cluster.ts";
import { serviceChecks } from "./services.ts";

/** The items of docs/getting-started/production-checklist.md that no other feature reports. */
export const checklist = {
  risks: (view) => [...clusterChecks(view), ...serviceChecks(view)],
} satisfies ManagerFeature;
