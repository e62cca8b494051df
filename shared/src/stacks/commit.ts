import type { Commit } from "../api/stacks.ts";
import type { Commit as StoredCommit } from "../gen/creel/cluster/v1/stacks.ts";

/** Converts a stored commit to its API form. */
export function toCommit(commit: StoredCommit | undefined): Commit | undefined {
  return commit && { ID: commit.id, Subject: commit.subject, Dirty: commit.dirty };
}

/** `3f2a1bc`, with `+` if there were uncommitted changes. */
export function shortCommit({ ID, Dirty }: Commit): string {
  return `${ID.slice(0, 7)}${Dirty ? "+" : ""}`;
}

/** `commit 3f2a1bc "Add a search", with uncommitted changes` */
export function commitText({ ID, Subject, Dirty }: Commit): string {
  return `commit ${ID.slice(0, 7)} "${Subject}"${Dirty ? ", with uncommitted changes" : ""}`;
}
