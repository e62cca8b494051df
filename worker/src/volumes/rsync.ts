import { hostname } from "node:os";
import { CreelError } from "@creel/shared";
import type { Copy } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { assertNoMounts } from "@creel/shared/remove-tree";
import { permanentError, type StepContext } from "./environment.ts";
import { openLink } from "./link.ts";
import { lastLines, type ProgramResult, runProgram } from "./programs.ts";

/** rsync options that preserve owners, modes, nanosecond times, links, ACLs, extended attributes and holes. Not recursive. */
export const EXACT_COPY: readonly string[] = [
  "-lptgoDHAXS",
  "--numeric-ids",
  "--modify-window=-1",
  "--force",
  // With incremental recursion, rsync can deadlock when hard links vanish, and --timeout does not end that.
  "--no-inc-recursive",
];
const OPTIONS = [...EXACT_COPY, "-a", "--blocking-io", "--timeout=60"];
/** rsync's exit codes for files that it could not copy, and for those that vanished under it. */
const INCOMPLETE = 23;
export const VANISHED = 24;
/** rsync's exit codes for a lost connection. */
const CONNECTION_LOST = [5, 10, 12, 30, 35];

/** Copies what another node has offered into a folder. */
export async function rsync(
  context: StepContext,
  request: Copy,
  options: string[],
  to: string,
): Promise<void> {
  assertNoMounts(to);
  throwIfFailed(await withAclRetry(() => pull(context, request, options, to)), request, request.fromAddr);
}

async function pull(
  context: StepContext,
  request: Copy,
  options: string[],
  to: string,
): Promise<ProgramResult> {
  const { volume, offered } = request;
  const link = await openLink(context, request, (bytes) => {
    if (request.first && offered.bytes > 0)
      context.progress(`copying ${volume}: ${Math.min(99, Math.floor((100 * bytes) / offered.bytes))} %`);
  });
  try {
    const command = ["rsync", ...OPTIONS, "-e", link.shell, ...options, "source::data/", `${to}/`];
    return await runProgram(context, command, link.options);
  } finally {
    link.close();
  }
}

/** Copies between two folders of this node. */
export async function rsyncLocally(
  context: Pick<StepContext, "signal" | "clock">,
  request: Pass,
  options: string[],
  from: string,
  to: string,
): Promise<void> {
  assertNoMounts(to);
  const command = ["rsync", ...OPTIONS, "--timeout=0", ...options, `${from}/`, `${to}/`];
  throwIfFailed(await withAclRetry(() => runProgram(context, command)), request, hostname());
}

/** rsync fails to read the default ACL of a folder that it has just replaced with a hard link. A second run finds the link. */
export async function withAclRetry(run: () => Promise<ProgramResult>): Promise<ProgramResult> {
  const result = await run();
  return result.code !== 0 && result.errors.includes("[generator] get_acl:") ? await run() : result;
}

/** Whether rsync has skipped files, as it does when the source changes during the copy. */
export function isPartial({ code, errors }: Pick<ProgramResult, "code" | "errors">): boolean {
  // rsync exits with this protocol error if all links to a hard-linked file have vanished.
  return code === INCOMPLETE || code === VANISHED || errors.includes("Invalid packet at end of run");
}

type Pass = Pick<Copy, "volume" | "last">;

function throwIfFailed({ code, errors }: ProgramResult, { volume, last }: Pass, addr: string): void {
  if (code === 0) return;
  // first, since a file that cannot be created gives the same status as one that has changed
  if (/No space left|quota exceeded/.test(errors))
    throw permanentError(`not enough disk space on ${hostname()} for volume ${volume}`);
  if (!last && isPartial({ code, errors })) return;
  const message = lastLines(errors.replace(/^rsync error: .*$/gm, "")) || `rsync: exit ${code}`;
  if (CONNECTION_LOST.includes(code)) throw new CreelError("remote_unreachable", { addr, message });
  throw permanentError(`the copy of volume ${volume} failed: ${message}`);
}
