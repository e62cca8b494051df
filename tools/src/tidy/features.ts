import type { Source } from "./files.ts";

const MANAGER = "manager/src/";

/** Features that no other folder imports, each with the files that may read its stored kinds. The first one is the way for all others. */
const CLOSED: Record<string, string[]> = {
  sleep: ["state/feature-state/sleep-state.ts", "state/clock/rewind.ts"],
  previews: ["state/feature-state/preview-state.ts"],
};

/** Checks that these features stay in their folders. */
export function checkClosedFeatures(files: Source[]): string[] {
  return Object.entries(CLOSED).flatMap(([name, readers]) => {
    const allowed = [`features/${name}/`, ...readers, "all-features.ts"].map((path) => MANAGER + path);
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
