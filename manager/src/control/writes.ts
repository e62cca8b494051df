import { CreelError } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Kind, Stored } from "@creel/shared/kind";
import type { RequestContext } from "./proposal.ts";

type Context = Pick<RequestContext, "view" | "clock">;

/** A stored kind that requests may write. */
export interface WriteCheck {
  kind: string;
  check(write: ObjectWrite, context: Context): void;
}

/**
 * Allows requests to remove objects of a kind, and to write them if `check` does not throw. `check` should accept values that
 * are unchanged from `stored`, since an earlier release may have allowed them.
 */
export function writable<T extends Stored>(
  kind: Kind<T>,
  check: (next: T, stored: T | undefined, context: Context) => void,
): WriteCheck {
  return {
    kind: kind.name,
    check({ id, value, ifVersion }, context) {
      const stored = context.view.of(kind).get(id);
      if (ifVersion > 0 && stored?.meta?.version !== ifVersion) throw new CreelError("out_of_sequence");
      if (value) check({ ...kind.decode(value), id }, stored, context);
    },
  };
}

/** Rejects invalid writes, and writes to kinds that are reserved for the leader's loops and controllers. */
export function checkWrites(writes: ObjectWrite[], checks: WriteCheck[], context: Context): void {
  for (const write of writes) {
    const known = checks.find(({ kind }) => kind === write.kind);
    if (!known)
      throw new CreelError("unsupported", {
        message: `no request may write objects of the kind ${write.kind}`,
      });
    known.check(write, context);
  }
}
