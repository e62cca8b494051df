// What Creel keeps in a repository of restic, and how it finds it again.
import { existsSync, rmSync, writeFileSync } from "node:fs";
import { hostname } from "node:os";
import { basename, dirname, join } from "node:path";
import { messageOf } from "@creel/shared";
import type { Prune, Repository, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { failure, type StepContext } from "./environment.ts";
import { lastLines } from "./programs.ts";
import { isMissingRepository, isWrongPassword, restic } from "./restic.ts";

/** The tag of a first pass over files that were changing: it only makes the next pass short. */
const DRAFT = "creel-unfinished";

/** A snapshot as restic lists it. */
interface Listed {
  id: string;
  time: string;
  hostname: string;
  tags?: string[];
}

/** How to store a folder. */
export interface StoreOptions {
  /** Without `id` and `time`. */
  as: RepositorySnapshot;
  /** The snapshot has this folder under its own name, or with `content` only what is in it. */
  path: string;
  content?: boolean;
  /** Files may change or vanish meanwhile. The result is no backup. */
  draft?: boolean;
  /** Tasks wait for it. */
  urgent?: boolean;
  /** Throws if the stored files were not of one moment. */
  confirm?(): Promise<void>;
}

/** The id of the key that opens the repository. With the user's password, the repository and that key are made if need be. */
export async function openRepository(
  context: StepContext,
  repository: Repository,
  userPassword: string,
): Promise<string> {
  const keyOf = async (opened: Repository): Promise<string> => {
    const keys: { id: string; current: boolean }[] = JSON.parse(
      await restic(context, opened, ["key", "list", "--json", "--no-lock"]),
    );
    return keys.find(({ current }) => current)!.id;
  };
  if (userPassword === "") return await keyOf(repository);
  const asUser = { ...repository, password: userPassword };
  try {
    await keyOf(asUser);
    return await keyOf(repository).catch(async (error: unknown) => {
      if (!isWrongPassword(error)) throw error;
      return await addKey(context, asUser, repository.password).then(() => keyOf(repository));
    });
  } catch (error) {
    if (!isMissingRepository(error)) throw error;
  }
  await restic(context, asUser, ["init"]);
  await addKey(context, asUser, repository.password);
  return await keyOf(repository);
}

async function addKey(context: StepContext, repository: Repository, password: string): Promise<void> {
  const file = join(context.runDir, basename(context.tempDir));
  writeFileSync(file, password, { mode: 0o600 });
  try {
    await restic(context, repository, ["key", "add", "--user", "creel-nodes", "--new-password-file", file]);
  } finally {
    rmSync(file);
  }
}

/** The backups of all clusters, oldest first. */
export async function listSnapshots(
  context: StepContext,
  repository: Repository,
): Promise<RepositorySnapshot[]> {
  return (await list(context, repository, "creel")).map(({ id, time, hostname: series, tags = [] }) => {
    const tag = (key: string) => tags.find((each) => each.startsWith(`${key}=`))?.slice(key.length + 1) ?? "";
    const [volume, method, clusterId] = [tag("volume"), tag("method"), tag("cluster")];
    return { id, time: Date.parse(time), series, volume, hostname: tag("node"), method, clusterId };
  });
}

/** Stores a folder. A snapshot that is not whole is removed again. */
export async function store(
  context: StepContext,
  repository: Repository,
  options: StoreOptions,
): Promise<RepositorySnapshot> {
  const { as, path, content, draft, urgent } = options;
  const time = context.clock.now();
  const attempt = `attempt=${Buffer.from(context.random.bytes(4)).toString("hex")}`;
  const what = [
    as.volume ? `volume=${as.volume}` : "state",
    `node=${as.hostname}`,
    `method=${as.method}`,
    attempt,
  ];
  const tags = [...(draft ? [DRAFT] : ["creel", ...what]), `cluster=${as.clusterId}`];
  let lines = "";
  let id = "";
  let worked = false;
  const onOutput = (text: string) => {
    worked = true;
    lines = (lines + text).slice(-65_536);
    id = /"snapshot_id":"(\w+)"/.exec(lines)?.[1] ?? id;
    const done = /"percent_done":([\d.]+)/.exec(text)?.[1];
    if (done && !urgent) context.progress(`uploading: ${Math.floor(100 * Number(done))} %`);
  };
  const args = [
    "backup",
    "--json",
    "--host",
    as.series,
    "--tag",
    tags.join(),
    content ? "." : basename(path),
  ];
  const run = { cwd: content ? path : dirname(path), lowPriority: !urgent, onOutput };
  try {
    await locking(context, repository, () => restic(context, repository, args, run));
    if (id === "") throw failure(`restic has stored nothing: ${lastLines(lines, 1)}`);
    await options.confirm?.();
  } catch (error) {
    if (draft && id !== "") return { ...as, id, time };
    if (draft || !(worked || urgent)) throw error;
    throw new Unconfirmed(error, attempt);
  }
  return { ...as, id, time };
}

/** A failure after which the repository may have a snapshot that is not whole. */
export class Unconfirmed extends Error {
  readonly #tag: string;

  constructor(cause: unknown, tag: string) {
    super(messageOf(cause), { cause });
    this.#tag = tag;
  }

  /** Removes that snapshot, also if the step was ended; returns the error to report. */
  async withdraw(context: StepContext, repository: Repository): Promise<unknown> {
    const own = { ...context, signal: new AbortController().signal };
    const found = await list(own, repository, this.#tag).catch(() => []);
    try {
      await forget(own, repository, found);
      return this.cause;
    } catch (error) {
      const ids = found.map(({ id }) => id.slice(0, 8)).join(" ");
      return failure(
        `${this.message}; do not restore snapshot ${ids}, which could not be removed: ${messageOf(error)}`,
      );
    }
  }
}

/** Removes the cluster's backups that its retention does not keep, and frees their room. */
export async function prune(
  context: StepContext,
  repository: Repository,
  { clusterId, keep }: Prune,
): Promise<void> {
  const policy = Object.entries(keep!).flatMap(([name, count]) => [`--keep-${name}`, String(count)]);
  const args = ["forget", "--tag", `creel,cluster=${clusterId}`, "--group-by", "host", ...policy];
  await locking(context, repository, async () => {
    await forget(context, repository, await list(context, repository, `${DRAFT},cluster=${clusterId}`));
    await restic(context, repository, args, { lowPriority: true });
    await restic(context, repository, ["prune", "--cleanup-cache"], { lowPriority: true });
  });
}

async function list(context: StepContext, repository: Repository, tags: string): Promise<Listed[]> {
  const json = await restic(context, repository, ["snapshots", "--json", "--no-lock", "--tag", tags]);
  const snapshots: Listed[] = JSON.parse(json) ?? [];
  return snapshots.sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
}

async function forget(context: StepContext, repository: Repository, snapshots: Listed[]): Promise<void> {
  if (snapshots.length > 0) await restic(context, repository, ["forget", ...snapshots.map(({ id }) => id)]);
}

/** Runs work that locks the repository. Only this node can tell at once that the lock of an earlier attempt is stale. */
async function locking(
  context: StepContext,
  repository: Repository,
  work: () => Promise<unknown>,
): Promise<void> {
  const marker = join(context.dir, "may-have-locks");
  if (existsSync(marker)) await restic(context, repository, ["unlock"]);
  writeFileSync(marker, hostname());
  await work();
  rmSync(marker, { force: true });
}
