// Stores and lists Creel's backups in a restic repository. Their metadata is encoded in snapshot tags and host names.
import { rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import { isCreelError } from "@creel/shared";
import type { OpenRepository, Repository, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { formatGeneration, parseGeneration } from "@creel/shared/lineage";
import { pathExists } from "@creel/shared/local-files";
import { permanentError, type StepContext } from "./environment.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import { lastLines } from "./programs.ts";
import { restic } from "./restic.ts";

/** Tags a backup. If it belongs to a consistency group (the tag `moment`), it is valid only with the group's confirmation. */
export const BACKUP = "creel";
/** Tags the snapshot that commits a consistency group, and records its members' sizes. */
export const CONFIRMATION = "creel-confirmation";
/** Tags a first pass over changing files, which only serves to shorten the next pass. */
export const DRAFT = "creel-unfinished";

/** restic's errors when the parent snapshot refers to data that a repair has removed. */
const LOST_PARTS = /not found in the repository index|could not be loaded/;
/** restic 0.14 prints those errors, and many others, without their text. */
const UNNAMED_ERROR = '"error":{},"during":"archival"';

/** A snapshot as restic lists it. */
export interface ResticSnapshot {
  id: string;
  time: string;
  hostname: string;
  tags?: string[];
}

export interface StoreOptions {
  /** The snapshot's metadata, without `id`, `time` and `bytes`. */
  as: RepositorySnapshot;
  /** The directory to store under its own name or, with `isSnapshotRoot`, as the snapshot's root. */
  path: string;
  isSnapshotRoot?: boolean;
  /** Excludes the directories that restores create inside a mount point. */
  isMountPoint?: boolean;
  /** The time at which the files were captured; default: now. */
  time?: number;
  /** Tolerates files that change or vanish. The result does not count as a backup. */
  draft?: boolean;
  /** Runs at normal priority, because tasks are waiting. */
  urgent?: boolean;
  /** Replaces the default backup tags. */
  tags?: string[];
  /** Called once restic has opened the repository: from then on it may leave a snapshot. */
  onRepositoryOpened?(): void;
  /** A separate marker file for {@link withLockRecovery}, for work that runs concurrently with the node's backups. */
  lockMarker?: string;
}

export async function keysOf(
  context: StepContext,
  repository: Repository,
): Promise<{ id: string; current: boolean }[]> {
  return JSON.parse(await restic(context, repository, ["key", "list", "--json", "--no-lock"]));
}

/** Returns the id of the nodes' key. Given the user's password, first creates the repository and that key if needed. */
export async function openRepository(
  context: StepContext,
  repository: Repository,
  { userPassword, formerPassword: opener }: OpenRepository,
): Promise<string> {
  const keyOf = async (opened: Repository): Promise<string> =>
    (await keysOf(context, opened)).find(({ current }) => current)!.id;
  if (userPassword === "") return await keyOf(repository);
  const asUser = { ...repository, password: userPassword };
  try {
    await keyOf(asUser).catch(async (error: unknown) => {
      if (!isCreelError(error, "repository_password_wrong") || opener === "") throw error;
      await addKey(context, { ...repository, password: opener }, userPassword, "creel");
    });
    return await keyOf(repository).catch(async (error: unknown) => {
      if (!isCreelError(error, "repository_password_wrong")) throw error;
      return await addKey(context, asUser, repository.password).then(() => keyOf(repository));
    });
  } catch (error) {
    if (!isCreelError(error, "repository_missing")) throw error;
  }
  await restic(context, asUser, ["init"]);
  await addKey(context, asUser, repository.password);
  return await keyOf(repository);
}

async function addKey(
  context: StepContext,
  repository: Repository,
  password: string,
  user = "creel-nodes",
): Promise<void> {
  const file = join(context.runDir, basename(context.tempDir));
  writeFileSync(file, password, { mode: 0o600 });
  try {
    await restic(context, repository, ["key", "add", "--user", user, "--new-password-file", file]);
  } finally {
    rmSync(file);
  }
}

/** The backups of all clusters, oldest first. */
export async function listSnapshots(
  context: StepContext,
  repository: Repository,
): Promise<RepositorySnapshot[]> {
  return backupsAmong(await list(context, repository, [BACKUP, CONFIRMATION]));
}

/** Selects and parses the snapshots that are valid backups. */
export function backupsAmong(all: ResticSnapshot[]): RepositorySnapshot[] {
  const confirmations = new Map(
    all.filter(({ tags }) => tags?.includes(CONFIRMATION)).map((each) => [tagOf(each, "moment"), each]),
  );
  return all.flatMap((each) => {
    const tag = (key: string) => tagOf(each, key);
    const confirmation = confirmations.get(tag("moment"));
    const size = confirmation ? tagOf(confirmation, sizeKey(each.id)) : tag("bytes");
    if (!each.tags?.includes(BACKUP) || (tag("moment") !== "" && size === "")) return [];
    const [writer, moment] = [tag("writer"), tag("moment")];
    return {
      ...{ id: each.id, time: Date.parse(each.time), writer, moment, bytes: Number(size) },
      series: unescaped(writer ? each.hostname.slice(0, -writer.length - 1) : each.hostname),
      volume: unescaped(tag("volume")),
      hostname: tag("node"),
      method: tag("method"),
      clusterId: tag("cluster"),
      ...generationIn(each),
      ...(tag("line") !== "" && { line: Number(tag("line")) }),
      ...(tag("method") === "base" && {
        base: { chainId: tag("chain"), start: Number(tag("start")), end: Number(tag("end")) },
      }),
    };
  });
}

/** The value of a tag `key=value`; empty if the snapshot has none. */
export function tagOf({ tags = [] }: ResticSnapshot, key: string): string {
  return tags.find((each) => each.startsWith(`${key}=`))?.slice(key.length + 1) ?? "";
}

/** The field `generation`, if the snapshot has that tag. */
export function generationIn(snapshot: ResticSnapshot): Pick<RepositorySnapshot, "generation"> {
  const generation = parseGeneration(tagOf(snapshot, "generation"));
  return generation ? { generation } : {};
}

/** The tags of the snapshot that confirms these. */
export function confirmationTags(snapshots: RepositorySnapshot[]): string[] {
  return [CONFIRMATION, ...snapshots.map(({ id, bytes }) => `${sizeKey(id)}=${bytes}`)];
}

const sizeKey = (id: string): string => `bytes-${id.slice(0, 8)}`;
/** restic separates tags by commas, and trims them. */
const escaped = (text: string): string => text.replace(/[%,\s]/g, encodeURIComponent);
/** Decodes a percent-encoded tag or host name. */
export const unescaped = (text: string): string =>
  text.replace(/(%[\dA-F]{2})+/g, (code) => Buffer.from(code.replaceAll("%", ""), "hex").toString());

/** Stores a folder as a snapshot. */
export async function store(
  context: StepContext,
  repository: Repository,
  options: StoreOptions,
): Promise<RepositorySnapshot> {
  const { as, path, isSnapshotRoot, draft, urgent, time = context.clock.now() } = options;
  const what = [
    as.volume ? `volume=${escaped(as.volume)}` : "state",
    `node=${as.hostname}`,
    `method=${as.method}`,
    ...(as.line ? [`line=${as.line}`] : []),
    ...(as.base ? [`chain=${as.base.chainId}`, `start=${as.base.start}`, `end=${as.base.end}`] : []),
  ];
  const tags = [
    ...(options.tags ?? (draft ? [DRAFT] : [BACKUP, ...what])),
    `cluster=${as.clusterId}`,
    ...(as.writer ? [`writer=${as.writer}`] : []),
    ...(as.moment ? [`moment=${as.moment}`] : []),
    ...(as.generation ? [`generation=${formatGeneration(as.generation)}`] : []),
    ...(as.bytes && !options.tags ? [`bytes=${as.bytes}`] : []),
  ];
  let lines = "";
  const onOutput = (text: string) => {
    options.onRepositoryOpened?.();
    lines = (lines + text).slice(-65_536);
    const done = /"percent_done":([\d.]+)/.exec(text)?.[1];
    if (done && !urgent) context.progress(`uploading: ${Math.floor(100 * Number(done))} %`);
  };
  // clusters that share an id write separate series, so that one's retention never counts another's snapshots
  const host = `${escaped(as.series)}${as.writer && `~${as.writer}`}`;
  const args = ["backup", "--json", "--host", host, "--tag", tags.join()];
  if (options.time) args.push("--time", new Date(time).toISOString().slice(0, 19).replace("T", " "));
  const literal = path.replace(/[\\*?[]/g, "\\$&");
  if (options.isMountPoint) for (const name of OWN_ENTRIES) args.push("--exclude", `${literal}/${name}`);
  args.push(isSnapshotRoot ? "." : `./${basename(path)}`);
  const env: Record<string, string> = options.time ? { TZ: "UTC" } : {};
  const run = { cwd: isSnapshotRoot ? path : dirname(path), lowPriority: !urgent, env, onOutput };
  const summary = (key: string) => new RegExp(`"${key}":"?(\\w+)`).exec(lines)?.[1] ?? "";
  const backUp = async () => {
    let hasLostParts = false;
    const onErrors = (text: string) => {
      hasLostParts ||= LOST_PARTS.test(text) || (!draft && text.includes(UNNAMED_ERROR));
    };
    await restic(context, repository, args, { ...run, onErrors }).catch((error: unknown) => {
      if (!hasLostParts) throw error;
      lines = "";
      return restic(context, repository, [...args, "--force"], run);
    });
  };
  await withLockRecovery(context, repository, backUp, options.lockMarker).catch((error: unknown) => {
    // files may vanish under a draft
    if (!draft || summary("snapshot_id") === "") throw error;
  });
  if (summary("snapshot_id") === "")
    throw permanentError(`restic has stored nothing: ${lastLines(lines, 1)}`);
  return { ...as, id: summary("snapshot_id"), time, bytes: Number(summary("total_bytes_processed")) };
}

/** The snapshots that have one of these tags, oldest first. */
export async function list(
  context: StepContext,
  repository: Repository,
  tags: string[],
): Promise<ResticSnapshot[]> {
  const filters = tags.flatMap((tag) => ["--tag", tag]);
  const json = await restic(context, repository, ["snapshots", "--json", "--no-lock", ...filters]);
  const snapshots: ResticSnapshot[] = JSON.parse(json) ?? [];
  return snapshots.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
}

/**
 * Runs work that locks the repository. The marker file shows that an earlier attempt did not finish, so its stale lock is
 * removed first. Only this node can recognize that lock as stale immediately.
 */
export async function withLockRecovery(
  context: StepContext,
  repository: Repository,
  work: () => Promise<unknown>,
  marker: string = join(context.dir, "may-have-locks"),
): Promise<void> {
  if (pathExists(marker)) await restic(context, repository, ["unlock"]);
  writeFileSync(marker, hostname());
  await work();
  rmSync(marker, { force: true });
}
