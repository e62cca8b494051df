import { typeScriptImports } from "./cycles.ts";
import type { Source } from "./files.ts";

/** The entries of each folder, lowest first. The README of the workspace, or of the folder, has the same table. */
export const LAYERS: Record<string, string[]> = {
  "manager/src/": [
    "state/",
    "cluster/",
    "orchestration/",
    "control/",
    "workflows/",
    "dispatcher/",
    "diagnostics/",
    "feature.ts",
    "leader/",
    "features/",
    "startup/",
    "all-features.ts",
    "manager.ts",
    "mod.ts",
  ],
  "manager/src/features/": [
    "base/",
    "volume-inventory/",
    "data/",
    "network/",
    "services/",
    "deployment/",
    "operations/",
  ],
  "shared/src/": [
    "built-ins.d.ts",
    "gen/",
    "errors/",
    "time/",
    "text/",
    "util/",
    "async/",
    "template/",
    "grpc/",
    "tls/",
    "api/",
    "client/",
    "docker/",
    "data/",
    "host/",
    "cluster/",
    "labels/",
    "policy/",
    "release/",
    "migrations/",
    "kinds/",
    "services/",
    "stacks/",
    "owners/",
    "diagnostics/",
    "mod.ts",
  ],
};

/** Checks that each file of these folders is in a layer, and imports nothing from a higher one, not even a type. */
export function checkLayers(files: Source[]): string[] {
  return Object.entries(LAYERS).flatMap(([root, layers]) => {
    const levelOf = (path: string): number => layers.findIndex((layer) => path.startsWith(root + layer));
    return files
      .filter(({ path }) => path.startsWith(root) && path.endsWith(".ts"))
      .flatMap((file) => {
        const level = levelOf(file.path);
        if (level < 0)
          return `${file.path}: is in no layer; add it to tools/src/tidy/layers.ts and the README`;
        return typeScriptImports(file)
          .filter(([, imported]) => levelOf(imported) > level)
          .map(([, imported]) => `${file.path}: imports ${imported}, which is above ${layers[level]}`);
      });
  });
}
