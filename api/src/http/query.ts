import { invalid } from "@creel/shared";

const MAX_FILE_NAME = 255;

/** A request's query as Fastify parses it, with the parameters that the contract names. */
export type Query<Name extends string = string> = { [N in Name]?: string | string[] };

/** The last value of `name`, or `""`. */
export function text<Name extends string>(query: Query<Name>, name: NoInfer<Name>): string {
  const value: string | string[] | undefined = query[name];
  return Array.isArray(value) ? (value.at(-1) ?? "") : (value ?? "");
}

/** The first value of `name`, which is the one that dockerd uses, or `""`. */
export function firstText<Name extends string>(query: Query<Name>, name: NoInfer<Name>): string {
  return texts(query, name)[0] ?? "";
}

/** All values of `name`. */
export function texts<Name extends string>(query: Query<Name>, name: NoInfer<Name>): string[] {
  const value: string | string[] | undefined = query[name];
  return value === undefined ? [] : Array.isArray(value) ? value : [value];
}

/** Returns the path, or throws if one of its components is too long for a file name. */
export function checkPath(name: string, path: string): string {
  if (path.split("/").every((part) => Buffer.byteLength(part) <= MAX_FILE_NAME)) return path;
  throw invalid(`invalid value for ${name}: file name too long: the limit is ${MAX_FILE_NAME} bytes`);
}

/** A boolean as Docker parses it: everything except `""`, 0, no, false and none is true. */
export function flag<Name extends string>(query: Query<Name>, name: NoInfer<Name>, absent = false): boolean {
  if (query[name] === undefined) return absent;
  return !["", "0", "no", "false", "none"].includes(text(query, name).trim().toLowerCase());
}

/** An integer, or `absent` when it is missing or empty. */
export function integer<Name extends string>(
  query: Query<Name>,
  name: NoInfer<Name>,
  absent: number,
): number {
  const value = text(query, name);
  if (value === "") return absent;
  if (!/^[+-]?\d{1,15}$/.test(value)) {
    throw invalid(`invalid value for ${name}: "${value}" is not a whole number`);
  }
  return Number(value);
}
