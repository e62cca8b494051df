// Probes send requests and store their findings. The state machine decides what follows.
import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { type Kind, type Stored, write } from "@creel/shared/kind";
import { isStepOver } from "@creel/shared/kinds/deployment";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import type { Nodes } from "./nodes.ts";
import type { PageLoader } from "./page.ts";

/** How often visitors' requests are counted. */
export const TICK_MS = 250;
/** How long errors may last: while a server may be starting, while a database may be, and if they began with the new version. */
export const GRACE_MS = { startup: 60_000, usual: 10_000, immediate: 2_000 };

export interface ProbeContext extends Pick<ControllerContext, "view" | "propose" | "clock"> {
  nodes: Nodes;
  pages: PageLoader;
}

/** Whether the step's service serves the version that it is to get. */
export const isSettled = (step: DeploymentStep): boolean =>
  !step.changes || step.servingSince > 0 || isStepOver(step);

/** Adds findings to the current version of a record, unless another deployment has taken it over. */
export async function report<T extends Stored & { deployment: string }>(
  context: ProbeContext,
  kind: Kind<T>,
  { id, deployment }: T,
  findings: Partial<T>,
): Promise<void> {
  for (;;) {
    const stored = context.view().of(kind).get(id);
    if (stored?.deployment !== deployment || isDeepStrictEqual({ ...stored, ...findings }, stored)) return;
    try {
      return await context.propose([write([kind.put({ ...stored, ...findings }, stored.meta.version)])]);
    } catch (error) {
      if (!isCreelError(error, "out_of_sequence")) throw error;
    }
  }
}
