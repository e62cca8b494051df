import { fileErrorText } from "../error.ts";
import type { FileObject, Model } from "./model.ts";
import { originOf, type Problems, type SourcePosition } from "./problems.ts";
import type { Lookup } from "./variables.ts";

/** The data of secrets and configs, by their keys in the compose file. */
export interface Contents {
  secrets: Map<string, Buffer>;
  configs: Map<string, Buffer>;
}

/** The cluster's limits for one secret and one config. */
const MAX_BYTES = { secrets: 500 << 10, configs: 1000 << 10 };

/** Reads the data of a stack's non-external secrets and configs. `needed` lists the services of a partial deployment. */
export function readContents(
  model: Model,
  positions: ReadonlyMap<string, SourcePosition>,
  read: (path: string) => Buffer,
  lookupFor: (key: string, variable: string) => string | undefined,
  problems: Problems,
  needed?: Set<string>,
): Contents {
  const readAll = (kind: "secrets" | "configs") => {
    const found = new Map<string, Buffer>();
    for (const [name, object] of Object.entries(model[kind])) {
      if (object.external) continue;
      const key = `${kind}.${name}`;
      const data = readData(object, read, (variable) => lookupFor(key, variable));
      const users = Object.keys(model.services).filter((each) =>
        model.services[each]?.[kind]?.some(({ source }) => source === name),
      );
      const isUsed = users.length > 0;
      const isMissing = typeof data === "string" || data.length === 0;
      if (isMissing && isUsed && needed && !users.some((each) => needed.has(each))) continue;
      if (!isUsed && isMissing && (object.file ?? object.environment) !== undefined)
        problems.warnings.add(
          `${originOf(key, positions)}: ${key} is not created: ${typeof data === "string" ? data : "it is empty"}`,
        );
      else if (typeof data === "string") problems.add(positions.get(key), key, data);
      else if (data.length > MAX_BYTES[kind])
        problems.add(
          positions.get(key),
          key,
          `the data has ${data.length} bytes: at most ${MAX_BYTES[kind]} are allowed`,
        );
      else if (data.length === 0 && object.driver === undefined)
        problems.add(positions.get(key), key, "the data is empty: at least one byte is needed");
      else found.set(name, data);
    }
    return found;
  };
  return { secrets: readAll("secrets"), configs: readAll("configs") };
}

/** The data, or an error message. */
function readData(object: FileObject, read: (path: string) => Buffer, lookup: Lookup): Buffer | string {
  if (object.content !== undefined) return Buffer.from(object.content);
  if (object.driver !== undefined) return Buffer.alloc(0);
  if (object.environment !== undefined) {
    const value = lookup(object.environment);
    return value === undefined ? `the variable ${object.environment} is not set` : Buffer.from(value);
  }
  if (object.file === undefined) return "needs one of file, environment, content or external";
  try {
    return read(object.file);
  } catch (error) {
    return `cannot read ${object.file}: ${fileErrorText(error)}`;
  }
}
