import { maybe, SchemaViolation, StringMap, Type } from "@creel/shared/api/schema";
import type { Job } from "../job.ts";
import { OTHER_BUILDER } from "../other-builder.ts";
import { invalidValue, listOption, type Options } from "./values.ts";

const Imports = maybe(Type.Array(Type.Object({ Type: Type.String(), Attrs: maybe(StringMap) })));

/** The images of `--cache-from`, which clients send in up to three places. Other cache types get a notice. */
export async function cacheImages(job: Job, options: Options): Promise<string[]> {
  const imports = [...job.cacheImports, ...importsOption(options)];
  for (const type of new Set(imports.map(({ type }) => type))) {
    if (type !== "registry") await job.note(`--cache-from type=${type} is ignored: ${OTHER_BUILDER}`);
  }
  const images = imports.flatMap(({ type, attributes }) => (type === "registry" && attributes.ref) || []);
  return [...new Set([...listOption(options, "cache-from"), ...images])];
}

function importsOption(options: Options): Job["cacheImports"] {
  const text = options.get("cache-imports") || "[]";
  try {
    const imports = Imports.read(JSON.parse(text));
    if (!(imports instanceof SchemaViolation))
      return (imports ?? []).map(({ Type: type, Attrs }) => ({ type, attributes: Attrs ?? {} }));
  } catch {
    // it is not JSON
  }
  throw invalidValue("cache-imports", text, "a list of caches in JSON");
}
