// The client never learns the values of `creel env`. It writes placeholders into a deployment, and the managers replace them.

/** The name of a variable. */
export const ENV_NAME = /^[_a-zA-Z]\w{0,127}$/;
/** Linux allows a program's argument or variable twice as much. */
export const MAX_ENV_VALUE_BYTES = 64 << 10;

/** Unicode reserves these two characters for a program's own use, so no text of a user has them. */
const PLACEHOLDER = /\uFDD0(\w+)\uFDD1/g;

/** What stands for the cluster's value of a variable. */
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
