// Removes expired backups, old keys and damaged packs from a repository.
import { mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import type { Prune, Repository, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { pathExists } from "@creel/shared/local-files";
import { isSameKey } from "@creel/shared/repository";
import { permanentError, type StepContext } from "./environment.ts";
import { expiredSnapshots, unfinishedSnapshots } from "./expired-snapshots.ts";
import {
  BACKUP,
  backupsAmong,
  CONFIRMATION,
  DRAFT,
  keysOf,
  list,
  type ResticSnapshot,
  withLockRecovery,
} from "./repository.ts";
import { isResticAtLeast, restic, runRestic } from "./restic.ts";
import { listWalRanges, ownerTag, retainRecoveryWindows } from "./wal-ranges.ts";

const REFUSED_REMOVAL = /(Remove\(<(?!lock)|not removed|unable to remove).*(403|Forbidden|Access ?Denied)/i;
const APPEND_ONLY = permanentError("the repository does not allow deletes");

/** Applies the retention policy to this cluster's snapshots, and frees their space. Returns the backups as listed beforehand. */
export async function prune(
  outer: StepContext,
  repository: Repository,
  { clusterId, keep, writer, spared }: Prune,
): Promise<Partial<StepResult>> {
  const context = { ...outer, needsAllSnapshots: keep !== undefined };
  const tags = [BACKUP, CONFIRMATION, DRAFT].map((tag) => `${tag},cluster=${clusterId}`);
  const all = await list(context, repository, tags);
  const snapshots = backupsAmong(all);
  if (!keep) return { snapshots };
  const policy = Object.entries(keep).flatMap(([name, count]) => [`--keep-${name}`, String(count)]);
  const dryRunArgs = ["forget", "--dry-run", "--no-lock", "--json", "--group-by", "host", ...policy];
  const appendOnly = await failsAsAppendOnly(() =>
    withLockRecovery(context, repository, async () => {
      // remove drafts and unconfirmed snapshots first, or they would count towards --keep-last
      await forget(context, repository, unfinishedSnapshots(all, writer));
      const json = await restic(context, repository, [
        ...dryRunArgs,
        "--tag",
        `${BACKUP},cluster=${clusterId}`,
      ]);
      const groups: { remove: ResticSnapshot[] | null }[] = JSON.parse(json || "null") ?? [];
      const old = new Set(groups.flatMap(({ remove }) => remove ?? []).map(({ id }) => id));
      const walRanges = await listWalRanges(context, repository, ownerTag(clusterId, writer));
      const windows = retainRecoveryWindows(snapshots, walRanges, { keep, spared, now: context.clock.now() });
      const expired = expiredSnapshots(all, writer, { old, bases: windows.bases, spared });
      // the latest snapshot of each WAL range supersedes the earlier ones
      const forgetSupersededArgs = [
        "forget",
        "--quiet",
        "--tag",
        ownerTag(clusterId, writer),
        "--group-by",
        "host",
        "--keep-last",
        "1",
      ];
      if (walRanges.length > 0) await runDeletion(context, repository, forgetSupersededArgs);
      await forget(context, repository, [...expired, ...windows.expired]);
      await runDeletion(context, repository, ["prune", "--cleanup-cache"]);
    }),
  );
  return { snapshots, appendOnly };
}

/** Removes snapshots. */
export async function forget(
  context: StepContext,
  repository: Repository,
  snapshots: Pick<ResticSnapshot, "id">[],
): Promise<void> {
  if (snapshots.length > 0)
    await runDeletion(context, repository, ["forget", ...snapshots.map(({ id }) => id)]);
}

/** Removes these keys if they exist, except the one in use. */
export async function removeKeys(
  context: StepContext,
  repository: Repository,
  ids: string[],
): Promise<Partial<StepResult>> {
  const keys = (await keysOf(context, repository)).filter(
    ({ id, current }) => !current && ids.some((each) => isSameKey(each, id)),
  );
  const appendOnly = await failsAsAppendOnly(async () => {
    for (const { id } of keys) await runDeletion(context, repository, ["key", "remove", id]);
  });
  return { appendOnly };
}

/**
 * Removes damaged packs from the repository's index. restic deduplicates against the index, so new backups would otherwise keep
 * referring to them. Returns instructions for the user if it cannot repair them.
 */
export async function repair(context: StepContext, repository: Repository): Promise<string> {
  context.progress("looking for damaged files in the repository");
  const { output, errors } = await runRestic(context, repository, ["check", "--read-data"], {
    lowPriority: true,
  });
  const lines = `${output}\n${errors}`.matchAll(/\b(?:want|pack) ([\da-f]{8,64})\b(?!.*not referenced)/gi);
  const named = [...new Set([...lines].map(([, id = ""]) => id))];
  const all = (await restic(context, repository, ["list", "packs", "--no-lock"])).split("\n");
  const packs = all.filter((pack) => named.some((id) => pack.startsWith(id)));
  const folder = /^(?:local:)?(\/.*)/.exec(repository.location)?.[1];
  if (packs.length > 0 && (await isResticAtLeast(context, 17))) {
    await runDeletion(context, repository, ["repair", "packs", ...packs], context.tempDir);
  } else if (packs.length > 0 && folder !== undefined) {
    mkdirSync(join(folder, "damaged"), { recursive: true, mode: 0o700 });
    for (const pack of packs) {
      const path = join(folder, "data", pack.slice(0, 2), pack);
      if (pathExists(path)) renameSync(path, join(folder, "damaged", pack));
    }
  } else if (packs.length > 0) {
    return `install restic 0.17 or newer, which repairs that, or move these files out of the repository's folder data: ${packs.join(" ")}`;
  }
  await runDeletion(context, repository, ["rebuild-index"]);
  return "";
}

/**
 * Runs a restic command that deletes. Aborts as soon as an append-only repository rejects it, as restic would retry for
 * minutes.
 */
async function runDeletion(
  context: StepContext,
  repository: Repository,
  args: string[],
  cwd = "/",
): Promise<void> {
  const refusal = new AbortController();
  const signal = AbortSignal.any([context.signal, refusal.signal]);
  await restic({ ...context, signal }, repository, args, {
    cwd,
    lowPriority: true,
    onErrors: (text) => void (REFUSED_REMOVAL.test(text) && refusal.abort(APPEND_ONLY)),
  });
}

async function failsAsAppendOnly(work: () => Promise<void>): Promise<boolean> {
  try {
    await work();
    return false;
  } catch (error) {
    if (error === APPEND_ONLY) return true;
    throw error;
  }
}
