import { CONTEXT_URL } from "../../options/files.ts";
import type { Build } from "../model.ts";
import {
  anyValue,
  bool,
  isText,
  keyValueMap,
  list,
  object,
  type Reader,
  type Scope,
  scalarText,
  text,
} from "./schema.ts";
import { extraHosts, fileUse, size } from "./values.ts";

/** Keys that do not change the image. */
const UNUSED = [
  "cache_from",
  "cache_to",
  "isolation",
  "no_cache_filter",
  "platforms",
  "provenance",
  "sbom",
  "ulimits",
];

const additionalContexts: Reader<Record<string, string>> = (node, scope) =>
  Object.fromEntries(
    Object.entries(keyValueMap("")(node, scope) ?? {}).map(([name, where]) => [
      name,
      /^(service:|[a-z-]+:\/\/)/.test(where) ? where : resolved(where, scope),
    ]),
  );

const longForm = object<Build>({
  ...Object.fromEntries(UNUSED.map((key) => [key, anyValue])),
  additional_contexts: additionalContexts,
  args: keyValueMap<string | null>(null),
  context: scalarText,
  dockerfile: text,
  dockerfile_inline: text,
  entitlements: list(text),
  extra_hosts: extraHosts,
  labels: keyValueMap(""),
  network: text,
  no_cache: bool,
  privileged: bool,
  pull: bool,
  secrets: list(fileUse),
  shm_size: size,
  ssh: (node, scope) => (isText(node) ? { [node.value]: "" } : keyValueMap("")(node, scope)),
  tags: list(text),
  target: scalarText,
});

const resolved = (context: string, scope: Scope) =>
  CONTEXT_URL.test(context) ? context : scope.resolve(context);

/**
 * The key `build`: a context or a mapping. A parse error is returned in `error`, because only the merged files show whether it
 * is fatal.
 */
export const build: Reader<Build> = (node, scope) => {
  if (isText(node)) return { context: resolved(node.value, scope) };
  const { value: found, error } = scope.attempt(longForm, node);
  if (error !== undefined) return { error };
  return found?.context === undefined ? found : { ...found, context: resolved(found.context, scope) };
};
