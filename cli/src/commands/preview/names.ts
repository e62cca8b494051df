// A preview name is unique only within its project, whereas a stack name is unique in the cluster.
import type { Preview } from "@creel/shared/api/previews";
import { invalid } from "@creel/shared/errors";

type Named = Pick<Preview, "Name" | "Stack" | "Prefix">;

/**
 * Resolves an argument of `preview rm` to a stack name. `projectPrefix` is the current project's preview prefix, including the
 * dash.
 */
export function stackOf(all: Named[], projectPrefix: string | undefined, text: string): string {
  const [found, second] = all.filter(
    ({ Name, Prefix, Stack }) => Stack === text || (Name === text && `${Prefix}-` === projectPrefix),
  );
  if (found && second)
    throw invalid(
      `${text} could mean ${found.Stack} or ${second.Stack}: use the stack name outside the project's folder`,
    );
  if (found) return found.Stack;
  const others = all.filter(({ Name }) => Name === text).map(({ Stack }) => Stack);
  if (others.length === 0) return text;
  throw invalid(
    `preview ${text} is not in the current project: to remove it, use its stack name (${others.join(" or ")})`,
  );
}
