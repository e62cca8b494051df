import { posix } from "node:path";
import type { Source } from "./files.ts";

const MANAGER = "manager/src/";
/** The files that put a manager together. */
const WIRING = ["all-features.ts", "mod.ts", "cluster/startup/dependencies.ts"];

/** Checks that the manager's core imports no feature. */
export function checkFeatures(files: Source[]): string[] {
  const own = files.flatMap(({ path, text }) =>
    path.startsWith(MANAGER) && path.endsWith(".ts") ? { path: path.slice(MANAGER.length), text } : [],
  );
  const isInFeature = (path: string): boolean => path.startsWith("features/");
  return own
    .filter(({ path }) => !isInFeature(path) && !WIRING.includes(path))
    .flatMap(({ path, text }) =>
      [...text.matchAll(/(?:from |import\()"(\.[^"]+)"/g)]
        .map(([, specifier = ""]) => posix.join(posix.dirname(path), specifier))
        .filter(isInFeature)
        .map((target) => `${MANAGER}${path}: the core imports ${target}; use a hook of ${MANAGER}feature.ts`),
    );
}

/** Features that no other folder imports, each with the files that may read its stored kinds. The first one is the way for all others. */
const CLOSED: Record<string, string[]> = {
  sleep: ["state/feature-state/sleep-state.ts", "state/clock/rewind.ts"],
  previews: ["state/feature-state/preview-state.ts"],
};

/** Checks that these features stay in their folders. */
export function checkClosedFeatures(files: Source[]): string[] {
  return Object.entries(CLOSED).flatMap(([name, readers]) => {
    const allowed = [`features/${name}/`, ...readers, ...WIRING].map((path) => MANAGER + path);
    const use = new RegExp(`from "(@creel/shared/kinds/${name}"|[./]+/(features/)?${name}/)`);
    return files
      .filter(({ path }) => path.startsWith(MANAGER) && !allowed.some((each) => path.startsWith(each)))
      .filter(({ text }) => use.test(text))
      .map(
        ({ path }) =>
          `${path}: imports the feature ${name} or its records; use ${MANAGER}${readers[0]} or a hook`,
      );
  });
}

/** Checks that the store treats the records of features as bytes. */
export function checkStoreKinds(files: Source[]): string[] {
  return files
    .filter(
      ({ path, text }) => path.startsWith(`${MANAGER}state/store/`) && text.includes('"@creel/shared/kinds/'),
    )
    .map(
      ({ path }) =>
        `${path}: the store reads a feature's records; move the query to ${MANAGER}state/feature-state/`,
    );
}
