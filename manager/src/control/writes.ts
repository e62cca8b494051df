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
 * Lets requests remove objects of a kind, and write those for which `check` does not throw. It should pass what is as in `stored`,
 * which an earlier release may have accepted.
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

/** Refuses writes that are not valid, and those of kinds that only the leader's own loops and controllers write. */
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
