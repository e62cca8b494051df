import { formatPlatform } from "../values/platform.ts";
import type { Image } from "./image.ts";
import type { Scope } from "./scope.ts";
import type { Selection } from "./select.ts";
import { planStage } from "./stage.ts";
import type { FileOrigin, KnownImages, PlannedStage } from "./types.ts";

/** All steps of a build. */
export interface Plan {
  /** In the order of the Dockerfile. */
  stages: PlannedStage[];
  target: PlannedStage;
  /** The target's image with the request's labels and platform. */
  image: Image;
}

/** Plans the selected stages; `images` has the configurations of all images that they need. */
export function planBuild(scope: Scope, selection: Selection, images: KnownImages): Plan {
  const planned = new Map<number, PlannedStage>();
  for (const selected of selection.stages)
    planned.set(selected.index, planStage(scope, selection, selected, planned, images));
  const target = planned.get(selection.target)!;
  return { stages: [...planned.values()], target, image: finish(scope, target.image) };
}

function finish(scope: Scope, image: Image): Image {
  const { labels, platform } = scope.options;
  const config = { ...image.config, Labels: { ...image.config.Labels, ...labels } };
  // an image on a base for amd64/v2 needs that level, even if the build only names amd64
  const keepsLevel =
    scope.platform.variant === "" &&
    [scope.platform, image.platform].every((each) => each.architecture === "amd64");
  const variant = keepsLevel ? image.platform.variant : scope.platform.variant;
  return { ...image, config, ...(platform !== "" && { platform: { ...scope.platform, variant } }) };
}

/** The paths that the steps read from one origin, so that the client sends only these; empty: everything. */
export function pathsRead(stages: PlannedStage[], isWanted: (origin: FileOrigin) => boolean): string[] {
  const paths = new Set<string>();
  for (const { instructions, selected } of stages) {
    if (isWanted(selected.base)) return [];
    for (const { step } of instructions) {
      if (step?.kind === "run") {
        for (const { type, origin, source } of step.mounts)
          if (["bind", "cache"].includes(type) && isWanted(origin)) paths.add(source);
      } else {
        for (const action of step?.actions ?? [])
          if (action.kind === "copy" && isWanted(action.origin))
            for (const path of action.paths) paths.add(path.replace("/./", "/"));
      }
    }
  }
  return paths.has("/") ? [] : [...paths].map((path) => path.slice(1)).sort();
}

/** A stage's platform as a part of cache keys. */
export function platformKey({ selected }: PlannedStage): string {
  return formatPlatform(selected.platform);
}
