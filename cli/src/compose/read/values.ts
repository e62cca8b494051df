import { shellWords } from "../../options/shell-words.ts";
import { parseDuration, parseSize } from "../../options/values.ts";
import type { FileUse } from "../model.ts";
import type { Node } from "../yaml/node.ts";
import {
  checked,
  dictOf,
  integer,
  isText,
  list,
  object,
  oneOrList,
  type Reader,
  type Scope,
  scalarText,
  text,
} from "./schema.ts";

/** Converts a duration in Go's format to nanoseconds. */
export const nanoseconds = (duration: string): number => parseDuration(duration.trim());
/** Converts a size with an optional unit to bytes. */
export const bytes = (sizeText: string): number => parseSize(sizeText);

const checkParsed = (parse: (value: string) => number, message: string) => (value: string) => {
  try {
    return parse(value) >= 0 ? undefined : message;
  } catch {
    // `message` describes the expected format.
    return message;
  }
};

/** A duration: 1m30s, 500ms */
export const duration: Reader<string> = checked(text, (value) =>
  value === ""
    ? "a duration is needed (500ms, 1m30s)"
    : checkParsed(nanoseconds, `"${value}" is not a duration (500ms, 1m30s)`)(value),
);

/** A size: 64m, 1.5g, or bytes */
export const sizeText: Reader<string> = checked(scalarText, (value) =>
  checkParsed(bytes, `"${value}" is not a size in bytes (64m, 1g)`)(value),
);

/** A size, as a number of bytes. */
export const size: Reader<number> = (node, scope) => {
  const value = sizeText(node, scope);
  return value === undefined ? undefined : bytes(value);
};

/** A number of CPUs: 0.5 */
export const cpuCount: Reader<string> = checked(scalarText, (value) =>
  value.trim() !== "" && Number(value) >= 0 && Number(value) <= 100_000
    ? undefined
    : `"${value}" is not a number of CPUs (0.5)`,
);

/** A command: a list of words, or a line that is split as a shell does. */
export const command: Reader<string[]> = (node, scope) => {
  if (node.kind === "list")
    return node.items.flatMap((item, i) => scalarText(item, scope.child(i, item.position)) ?? []);
  const line = text(node, scope);
  if (line === undefined) return undefined;
  try {
    return shellWords(line);
  } catch (error) {
    return scope.fail(node, (error as Error).message);
  }
};

/** `name:address`, from a mapping or from lines with : or = */
export const extraHosts: Reader<string[]> = (node, scope) => {
  if (node.kind === "dict") {
    const found = dictOf(oneOrList(text))(node, scope) ?? {};
    return Object.entries(found).flatMap(([name, addresses]) =>
      addresses.flatMap((each) => hosts(name, each)),
    );
  }
  return list((line: Node, inner: Scope) => {
    const value = text(line, inner);
    const [, name, address] = /^([^=:]+)[=:](.+)$/.exec(value ?? "") ?? [];
    if (value === undefined) return undefined;
    if (name && address) return hosts(name, address);
    return inner.fail(line, `"${value}" is not NAME:ADDRESS`);
  })(node, scope)?.flat();
};
const hosts = (name: string, addresses: string): string[] =>
  addresses.split(",").map((address) => `${name}:${address.replace(/^\[(.*)\]$/, "$1")}`);

/** File permissions. A leading zero means octal, also in quotes or from a variable. */
export const fileMode: Reader<number> = (node, scope) =>
  isText(node) && /^0[0-7]{1,4}$/.test(node.value)
    ? Number.parseInt(node.value, 8)
    : integer(0, 0o7777)(node, scope);

/** A reference to a secret or config: its name, or a mapping. */
export const fileUse: Reader<FileUse> = (node, scope) => {
  if (isText(node)) return { source: node.value };
  return object<FileUse>(
    { source: text, target: text, uid: scalarText, gid: scalarText, mode: fileMode },
    { required: ["source"] },
  )(node, scope);
};
