// The client never learns the values of `creel env`. It writes placeholders into a deployment, and the managers replace them.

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
