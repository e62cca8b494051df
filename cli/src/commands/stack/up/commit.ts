import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { Commit } from "@creel/shared/api/stacks";
import { withoutDigest } from "@creel/shared/image-reference";
import type { DeployedService } from "../../../compose/convert/deployment.ts";
import type { Context } from "../../../context.ts";
import { debug } from "../../../debug.ts";

const TIMEOUT_MS = 10_000;
const MAX_SUBJECT = 200;

/** The commit checked out in a directory; undefined without git, a repository or a commit. */
export async function commitOf(folder: string): Promise<Commit | undefined> {
  const git = async (...args: string[]): Promise<string> => {
    const options = { cwd: folder, timeout: TIMEOUT_MS, maxBuffer: 64 << 20 };
    return (await promisify(execFile)("git", ["--no-optional-locks", ...args], options)).stdout;
  };
  try {
    const [log, status] = await Promise.all([
      git("log", "-1", "--no-show-signature", "--encoding=UTF-8", "--format=%H%n%s"),
      git("status", "--porcelain", "--untracked-files=normal", "--", "."),
    ]);
    const [ID = "", subject = ""] = log.split("\n");
    return { ID, Subject: subject.slice(0, MAX_SUBJECT).toWellFormed(), Dirty: status !== "" };
  } catch (error) {
    // The commit is optional metadata.
    debug(`no git commit: ${(error as Error).message}`);
    return undefined;
  }
}

/**
 * The commit to record in the history. Undefined if a service with `build` reuses an existing image that is not tagged with the
 * commit.
 */
export function commitToRecord(
  { warn }: Pick<Context, "warn">,
  commit: Commit | undefined,
  services: DeployedService[],
): Commit | undefined {
  if (!commit) return undefined;
  const id = commit.ID.slice(0, 7);
  // Check only the first entry of each key: later ones are hook jobs, which may use other images.
  const unbuilt = services
    .filter((each) => each === services.find(({ key }) => key === each.key))
    .filter(
      ({ OwnImage, ImageID, Spec }) =>
        OwnImage && !ImageID && !withoutDigest(Spec.TaskTemplate.ContainerSpec.Image).includes(id),
    );
  if (unbuilt.length === 0) return commit;
  const keys = [...new Set(unbuilt.map(({ key }) => key))].join(", ");
  warn(
    `WARNING: ${keys}: using an existing image, so the history will not name commit ${id}. It may be another environment's build. To build it, use --build`,
  );
  return undefined;
}
