import { CreelError } from "@creel/shared";

const MAX_FILE_NAME = 255;

/** A request's query as Fastify parses it. */
export type Query = Record<string, string | string[] | undefined>;

/** The last value of `name`, or `""`. */
export function text(query: Query, name: string): string {
  const value = query[name];
  return Array.isArray(value) ? (value.at(-1) ?? "") : (value ?? "");
}

/** The first value of `name`, which is the one that dockerd uses, or `""`. */
export function firstText(query: Query, name: string): string {
  return texts(query, name)[0] ?? "";
}

/** All values of `name`. */
export function texts(query: Query, name: string): string[] {
  const value = query[name];
  return value === undefined ? [] : Array.isArray(value) ? value : [value];
}

/** A path; one that no file can have is refused. */
export function checkPath(name: string, path: string): string {
  if (path.split("/").every((part) => Buffer.byteLength(part) <= MAX_FILE_NAME)) return path;
  throw new CreelError("invalid_parameter", {
    message: `invalid value for ${name}: file name too long: the limit is ${MAX_FILE_NAME} bytes`,
  });
}

/** A boolean as Docker parses it: everything except `""`, 0, no, false and none is true. */
export function flag(query: Query, name: string, absent = false): boolean {
  if (query[name] === undefined) return absent;
  return !["", "0", "no", "false", "none"].includes(text(query, name).trim().toLowerCase());
}

/** An integer, or `absent` when it is missing or empty. */
export function integer(query: Query, name: string, absent: number): number {
  const value = text(query, name);
  if (value === "") return absent;
  if (!/^[+-]?\d{1,15}$/.test(value)) {
    throw new CreelError("invalid_parameter", {
      message: `invalid value for ${name}: "${value}" is not a whole number`,
    });
  }
  return Number(value);
}
