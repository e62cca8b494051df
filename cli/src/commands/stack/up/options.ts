import type { DeployResponse } from "@creel/shared/api/stacks";
import type { PlaceOptions } from "../../../compose/paths/places.ts";
import type { WaitOptions } from "../../service/wait.ts";
import type { MigrationOptions } from "../docker/options.ts";
import type { FileOptions } from "../files.ts";
import type { BuildOptions } from "./compose-builds.ts";

/** The options of `creel up`, `creel plan up` and `creel stack deploy`. */
export type UpOptions = FileOptions &
  WaitOptions &
  PlaceOptions &
  BuildOptions &
  MigrationOptions & {
    prune?: boolean;
    removeOrphans?: boolean;
    forceRecreate?: boolean;
    yes?: boolean;
    fromDocker?: boolean;
    scale?: string[];
    deps?: boolean;
    from?: string;
    json?: boolean;
    probation?: number;
    now?: boolean;
    expires?: number;
    /** Called when the managers have accepted the deployment. */
    onStart?(response: DeployResponse): void;
    /** The command is `stack deploy`. */
    isLikeDocker?: boolean;
  };
