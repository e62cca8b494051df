import { CreelError, isCreelError } from "../errors/error.ts";
import { EnvValue } from "../gen/creel/cluster/v1/stack_env.ts";
import { contentOf, deploymentsOf } from "./deployment.ts";
import { defineKind, type Kind, type Objects, type Stored, type WithMeta } from "./kind.ts";

/** The values of `creel env`, by STACK/NAME. They outlast their stack, as its volumes do. */
export const STACK_ENV = defineKind("env-value", EnvValue);

/** What stands for a value that is not shown. */
const HIDDEN = "<hidden>";
/** A shorter value, such as `1`, is a part of many texts that have nothing to do with it. */
const MIN_HIDDEN = 4;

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

/** A function that takes these values out of a text: also where they are quoted, and each of their lines alone. */
export function hiding(values: string[]): (text: string) => string {
  const lines = values.flatMap((value) => value.split("\n")).map((line) => line.trim());
  const forms = lines
    .filter((line) => line.length >= MIN_HIDDEN)
    .flatMap((line) => [line, JSON.stringify(line).slice(1, -1)]);
  const longestFirst = [...new Set(forms)].sort((a, b) => b.length - a.length);
  const hide = (parts: string[], form: string): string[] => parts.flatMap((part) => part.split(form));
  return (text) =>
    longestFirst
      .filter((form) => text.includes(form))
      .reduce(hide, [text])
      .join(HIDDEN);
}

/** The same error, without these values in its message. */
export function withoutValues(error: unknown, values: string[]): unknown {
  if (!isCreelError(error)) return error;
  const text = hiding(values)(error.message);
  return text === error.message ? error : CreelError.withText(error.code, text);
}
