// Sets and removes `creel env` values. Errors never quote a value, or an invalid name, which may be a misplaced value.
import { CreelError, invalid } from "@creel/shared";
import { ENV_NAME, MAX_ENV_VALUE_BYTES } from "@creel/shared/env-placeholders";
import type { ChangeStackEnv, EnvAssignment } from "@creel/shared/gen/cluster/v1/stack_env.ts";
import { writeIfAny } from "@creel/shared/kind";
import { envOf, STACK_ENV } from "@creel/shared/kinds/stack-env";
import { STACK_NAME } from "@creel/shared/stack";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";

const MAX_VALUES = 500;
const MAX_BYTES = 512 << 10;

/** Changes a stack's values. The stack need not be deployed, and running services are unaffected. */
export function changeStackEnv(
  { stack, author, set, remove }: ChangeStackEnv,
  { view }: Pick<RequestContext, "view">,
): Proposal {
  if (!STACK_NAME.test(stack)) throw invalid(`invalid stack name "${stack}"`);
  if (![...remove, ...set.map(({ name }) => name)].every((name) => ENV_NAME.test(name)))
    throw invalid(
      "a variable name must have at most 128 letters, digits and underscores, and must not start with a digit",
    );
  set.forEach(checkValue);
  const after = new Map(envOf(view, stack).map(({ name, value }) => [name, value]));
  for (const name of new Set(remove))
    if (!after.delete(name)) throw new CreelError("no_such_env_value", { stack, name });
  const given = new Map(set.map(({ name, value }) => [name, value]));
  for (const [name, value] of given) after.set(name, value);
  const bytes = [...after.values()].reduce((sum, value) => sum + Buffer.byteLength(value), 0);
  if (given.size > 0 && (after.size > MAX_VALUES || bytes > MAX_BYTES))
    throw invalid(`a stack can have at most ${MAX_VALUES} values, with ${MAX_BYTES >> 10} KiB in all`);
  const writes = [
    ...[...new Set(remove).difference(given)].map((name) => STACK_ENV.remove(`${stack}/${name}`)),
    ...[...given].map(([name, value]) =>
      STACK_ENV.put({ id: `${stack}/${name}`, meta: undefined, stack, name, value, author }),
    ),
  ];
  return { actions: writeIfAny(writes), id: stack, warnings: [] };
}

function checkValue({ name, value }: EnvAssignment): void {
  // Empty values are rejected so that the client can tell whether ${NAME:-default} uses its default.
  if (value === "") throw invalid(`the value of ${name} is empty`);
  if (/[\0\uFDD0]/.test(value))
    throw invalid(`the value of ${name} is not text: encode it, for example as base64`);
  if (Buffer.byteLength(value) > MAX_ENV_VALUE_BYTES)
    throw invalid(`the value of ${name} has more than ${MAX_ENV_VALUE_BYTES >> 10} KiB: use a secret`);
}
