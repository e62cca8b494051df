import type { Include } from "../model.ts";
import { isText, list, object, oneOrList, type Reader, text } from "./schema.ts";

const path: Reader<string> = (node, scope) => {
  const value = text(node, scope);
  return value === undefined ? undefined : scope.resolve(value);
};

const longForm = object<Include>(
  { path: oneOrList(path), project_directory: path, env_file: oneOrList(path) },
  { required: ["path"] },
);

/** The key `include`: paths, or mappings. */
export const include: Reader<Include[]> = list((node, scope) =>
  isText(node) ? { path: [path(node, scope)!] } : longForm(node, scope),
);
