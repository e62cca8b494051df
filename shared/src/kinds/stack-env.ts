import { CreelError, isCreelError } from "../errors/error.ts";
import { EnvValue } from "../gen/creel/cluster/v1/stack_env.ts";
import { contentOf, deploymentsOf } from "./deployment.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "./kind.ts";

/** The values of `creel env`, by STACK/NAME. They outlast their stack, as its volumes do. */
export const STACK_ENV = defineKind("env-value", EnvValue);

const HIDDEN = "<hidden>";
/** Shorter values, such as `1`, are not redacted, because they occur in many unrelated texts. */
const MIN_REDACTED_LENGTH = 4;

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
}

/** A stack's values, in the order of their names. */
export function envOf(view: View, stack: string | undefined): WithMeta<EnvValue>[] {
  const all = view.of(STACK_ENV).list();
  return all.filter((each) => each.stack === stack).sort((a, b) => (a.name < b.name ? -1 : 1));
}

/** The values that a stack's tasks may have: the current ones, and those of the deployments in its history. */
export function valuesInUse(view: View, stack: string | undefined): string[] {
  const deployed = deploymentsOf(view, stack)
    .flatMap(({ content }) => contentOf(view, content).services)
    .flatMap(({ envValues }) => envValues);
  return [...new Set([...envOf(view, stack).map(({ value }) => value), ...deployed])];
}

/**
 * Returns a function that redacts the values from a text. Each line of a value is matched separately, both raw and
 * JSON-escaped.
 */
export function createRedactor(values: string[]): (text: string) => string {
  const lines = values.flatMap((value) => value.split("\n")).map((line) => line.trim());
  const forms = lines
    .filter((line) => line.length >= MIN_REDACTED_LENGTH)
    .flatMap((line) => [line, JSON.stringify(line).slice(1, -1)]);
  const longestFirst = [...new Set(forms)].sort((a, b) => b.length - a.length);
  const hide = (parts: string[], form: string): string[] => parts.flatMap((part) => part.split(form));
  return (text) =>
    longestFirst
      .filter((form) => text.includes(form))
      .reduce(hide, [text])
      .join(HIDDEN);
}

/** Redacts the values from a Creel error's message. */
export function withoutValues(error: unknown, values: string[]): unknown {
  if (!isCreelError(error)) return error;
  const text = createRedactor(values)(error.message);
  return text === error.message ? error : CreelError.withText(error.code, text);
}
