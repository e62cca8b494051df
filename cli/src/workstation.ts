import type { Commit } from "@creel/shared/api/stacks";
import { commitOf } from "./commands/stack/up/commit.ts";
import { repositoryOf } from "./compose/paths/git.ts";

/** The user's shell and git checkout, in which a command finds its project. */
export interface Workstation {
  env: NodeJS.ProcessEnv;
  /** The working directory. */
  folder: string;
  commitOf(folder: string): Promise<Commit | undefined>;
  repositoryOf(folder: string): string | undefined;
}

/** The workstation of a command's context; by default this process's. */
export function workstationOf({ workstation }: { workstation?: Workstation }): Workstation {
  return workstation ?? { env: process.env, folder: process.cwd(), commitOf, repositoryOf };
}
