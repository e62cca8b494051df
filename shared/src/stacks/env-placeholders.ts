// The client never learns the values of `creel env`. It writes placeholders into a deployment, and the managers replace them.
import type { ContainerSpec } from "../gen/creel/cluster/v1/objects.ts";

/** The name of a variable. */
export const ENV_NAME = /^[_a-zA-Z]\w{0,127}$/;
/** Half of Linux's limit for one argument or environment variable. */
export const MAX_ENV_VALUE_BYTES = 64 << 10;

/** The delimiters are Unicode noncharacters, which do not occur in users' text. */
const PLACEHOLDER = /\uFDD0(\w+)\uFDD1/g;

/** The placeholder for a variable's stored value. */
export function placeholderFor(name: string): string {
  return `\uFDD0${name}\uFDD1`;
}

/** The names of the variables whose placeholders are in a text. */
export function placeholdersIn(text: string): string[] {
  return [...text.matchAll(PLACEHOLDER)].map(([, name = ""]) => name);
}

/** Replaces each placeholder by the text for its variable. */
export function replacePlaceholders(text: string, textFor: (name: string) => string): string {
  return text.replace(PLACEHOLDER, (_, name: string) => textFor(name));
}

/** Substitutes values. In a template, which nodes expand, their braces are escaped. */
export function fillPlaceholders(
  text: string,
  valueFor: (name: string) => string,
  isTemplate: boolean,
): string {
  if (!isTemplate) return replacePlaceholders(text, valueFor);
  return text.includes("{{")
    ? replacePlaceholders(text, (name) => valueFor(name).replaceAll("{", '{{"{"}}'))
    : replacePlaceholders(text, valueFor).replaceAll("{{", '{{"{{"}}');
}

/** The fields of a container that may have placeholders. The arrays are the container's own. Only `env` has templates. */
export function placeholderFields({
  env,
  command,
  args,
  healthcheck,
  runOptions,
}: ContainerSpec): Map<string, string[]> {
  const hooks = (["postStart", "preStop"] as const).flatMap((kind) =>
    (runOptions?.[kind] ?? []).flatMap((hook, index): [string, string[]][] => [
      [`${kind}.${index}.command`, hook.command],
      [`${kind}.${index}.env`, hook.env],
    ]),
  );
  return new Map([...Object.entries({ env, command, args, healthcheck: healthcheck?.test ?? [] }), ...hooks]);
}
