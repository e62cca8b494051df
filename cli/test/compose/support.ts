import { type LoadedStack, type LoadOptions, loadStack } from "../../src/compose/load.ts";

/** Loads a stack from in-memory files in the directory /stack. */
export function load(
  files: Record<string, string | Buffer>,
  env: Record<string, string> = {},
  o: LoadOptions & { paths?: string[] } = {},
): LoadedStack {
  const read = (path: string) => {
    const found = files[path.replace(/^\/stack\//, "")];
    if (found === undefined) throw Object.assign(new Error(`no ${path}`), { code: "ENOENT" });
    return Buffer.from(found);
  };
  const paths = o.paths ?? Object.keys(files).filter((name) => /^[a-z]\.yaml$/.test(name));
  return loadStack(paths, { read, env, folder: "/stack" }, o);
}

/** Loads a stack from a single compose file. */
export const loadOne = (text: string, env: Record<string, string> = {}, more: Record<string, string> = {}) =>
  load({ "a.yaml": text, ...more }, env);

/** The error message from loading a compose file, or "nothing". */
export function loadError(
  text: string,
  env: Record<string, string> = {},
  more: Record<string, string> = {},
): string {
  try {
    loadOne(text, env, more);
  } catch (error) {
    return (error as Error).message;
  }
  return "nothing";
}
