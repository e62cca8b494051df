import type { ResolvePathsOptions } from "../../../compose/paths/resolve.ts";
import type { MigrationOptions } from "../docker/options.ts";
import type { FileOptions } from "../files.ts";
import type { LossOptions } from "../losses.ts";
import type { ReportOptions } from "../report/outcome.ts";
import type { BuildOptions } from "./compose-builds.ts";

/** The options of `creel up`, `creel plan up` and `creel stack deploy`. */
export type UpOptions = FileOptions &
  ReportOptions &
  ResolvePathsOptions &
  BuildOptions &
  LossOptions &
  MigrationOptions & {
    prune?: boolean;
    removeOrphans?: boolean;
    forceRecreate?: boolean;
    yes?: boolean;
    fromDocker?: boolean;
    scale?: string[];
    deps?: boolean;
    from?: string;
    probation?: number;
    now?: boolean;
    /** In percent. */
    canary?: number;
    strict?: boolean;
    expires?: number;
  };
