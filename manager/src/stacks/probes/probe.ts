import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import { type Kind, type Stored, write } from "@creel/shared/kind";
import type { ControllerContext } from "../../controllers/controller.ts";

export type ProbeContext = Pick<ControllerContext, "view" | "propose" | "clock" | "signal">;

/** Sends requests on behalf of a stored record, and writes its findings there. It decides nothing. */
export interface Probe {
  /** Resolves when nothing is left to probe. */
  run(): Promise<void>;
  /** The cluster has changed. */
  wake?(): void;
}

/** Changes a record as it is now. `read` returns undefined once findings no longer matter. */
export async function report<T extends Stored>(
  context: ProbeContext,
  kind: Kind<T>,
  read: () => T | undefined,
  change: (stored: T) => Partial<T>,
): Promise<void> {
  for (let stored = read(); stored; stored = read()) {
    const next = { ...stored, ...change(stored) };
    if (isDeepStrictEqual(next, stored)) return;
    try {
      return await context.propose([write([kind.put(next, stored.meta?.version)])]);
    } catch (error) {
      if (!isCreelError(error, "out_of_sequence")) throw error;
    }
  }
}
