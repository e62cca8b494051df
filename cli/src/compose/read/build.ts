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

/** The contexts that are not folders. */
export const CONTEXT_URL = /^(https?:\/\/|git:\/\/|ssh:\/\/|git@|github\.com\/)/;

/** Keys that need buildx, or another builder. They matter only when the image is built. */
export const NEEDS_BUILDKIT = ["additional_contexts", "entitlements", "privileged"] as const;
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

const longForm = object<Build>({
  ...Object.fromEntries([...NEEDS_BUILDKIT, ...UNUSED].map((key) => [key, anyValue])),
  args: keyValueMap<string | null>(null),
  context: scalarText,
  dockerfile: text,
  dockerfile_inline: text,
  extra_hosts: extraHosts,
  labels: keyValueMap(""),
  network: text,
  no_cache: bool,
  pull: bool,
  secrets: list(fileUse),
  shm_size: size,
  ssh: (node, scope) => (isText(node) ? { [node.value]: "" } : keyValueMap("")(node, scope)),
  tags: list(text),
  target: scalarText,
});

const resolved = (context: string, scope: Scope) =>
  CONTEXT_URL.test(context) ? context : scope.resolve(context);

/** The key `build`: a context, or a mapping. */
export const build: Reader<Build> = (node, scope) => {
  const found = isText(node) ? { context: node.value } : longForm(node, scope);
  return found?.context === undefined ? found : { ...found, context: resolved(found.context, scope) };
};
