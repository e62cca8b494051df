import { basename } from "node:path";
import type { Source } from "./files.ts";

const MANAGER = "manager/src/";

/** Features that no other folder imports, each with the files that may read its stored kinds. The first one is the way for all others. */
const CLOSED: Record<string, string[]> = {
  "services/sleep": ["state/feature-state/sleep-state.ts"],
  "deployment/previews": ["state/feature-state/preview-state.ts"],
};

/** Checks that these features stay in their folders. */
export function checkClosedFeatures(files: Source[]): string[] {
  return Object.entries(CLOSED).flatMap(([folder, readers]) => {
    const name = basename(folder);
    const allowed = [`features/${folder}/`, ...readers, "all-features.ts"].map((path) => MANAGER + path);
    const use = new RegExp(`from "(@creel/shared/kinds/${name}"|[./]+/(features/)?(${folder}|${name})/)`);
    return files
      .filter(({ path }) => path.startsWith(MANAGER) && !allowed.some((each) => path.startsWith(each)))
      .filter(({ text }) => use.test(text))
      .map(
        ({ path }) =>
          `${path}: imports the feature ${name} or its records; use ${MANAGER}${readers[0]} or a hook`,
      );
  });
}

/** The folders that import no stored kind, each with the way to get such facts. */
const WITHOUT_KINDS: Record<string, string> = {
  "state/store/": `move the query to ${MANAGER}state/feature-state/`,
  "orchestration/scheduler/": `add a hook, or a query in ${MANAGER}state/locations/`,
};

/** Checks that the store and the scheduler do not read the records of features. */
export function checkCoreKinds(files: Source[]): string[] {
  return Object.entries(WITHOUT_KINDS).flatMap(([folder, remedy]) =>
    files
      .filter(({ path, text }) => path.startsWith(MANAGER + folder) && text.includes('"@creel/shared/kinds/'))
      .map(({ path }) => `${path}: reads a feature's records; ${remedy}`),
  );
}
