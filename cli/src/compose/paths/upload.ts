// Computes which files a deployment uploads for a bind-mounted path.

import { randomBytes } from "node:crypto";
import { join, posix } from "node:path";
import type { SentListing } from "@creel/shared/api/stack-records";
import { entryDigest, isPlaceholder, isWithin } from "@creel/shared/data-files";
import { FileTree, type TreeEntry } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { SENT_SUBPATH } from "@creel/shared/stack";
import { plural } from "../../output/format.ts";
import { isInFixedChunks } from "./chunks.ts";
import type { PathDecision } from "./decide.ts";
import { ignoredFiles, trackedFiles } from "./git.ts";
import type { ClusterPaths } from "./known.ts";
import { findData, pathWithin, readTree, type UploadBudget } from "./local.ts";
import { renamedFiles } from "./renames.ts";

const MAX_LISTED_PATHS = 5;

type SentEntry = SentListing["Entries"][number];

/** Notifies the user of a change that a deployment makes to data, or skips. */
export interface DataNotice {
  Kind: "sent" | "dropped" | "left behind" | "not sent" | "unclear";
  Text: string;
}

export interface PathUpload {
  /** A newly encoded file tree, or the chunk ids of the deployed one. */
  files: Buffer | string[];
  /** A description for the user, printed after the path. */
  note: string;
  notices: DataNotice[];
  /** The absolute paths of the local files that tasks get. */
  localFiles?: string[];
}

/** Stops a deployment that would destroy data. */
export class DataLossError extends Error {}

export interface UploadOptions {
  cluster: ClusterPaths;
  budget: UploadBudget;
  /** All paths of the stack. */
  decisions: PathDecision[];
  /** The `--overwrite` paths, in `shown` form: local files may replace their files in the cluster. */
  overwrite: string[];
}

/** Plans the upload of a path that is neither a node path nor stored inside another path. */
export function planUpload(decision: PathDecision, o: UploadOptions): PathUpload {
  const planner = new UploadPlanner(decision, o);
  return { ...planner.plan(), localFiles: planner.localFiles };
}

class UploadPlanner {
  localFiles: string[] = [];
  readonly #decision: PathDecision;
  readonly #options: UploadOptions;
  readonly #shown: string;
  readonly #listing: SentListing | undefined;
  readonly #deployed: string[];
  readonly #overwrites: boolean;

  constructor(decision: PathDecision, o: UploadOptions) {
    const { mounted, record, isNew } = decision;
    this.#decision = decision;
    this.#options = o;
    this.#shown = mounted.shown;
    this.#overwrites = o.overwrite.includes(mounted.shown);
    // A new volume does not inherit files that were previously uploaded as a per-task copy.
    const continues = !isNew || !record.Volume;
    this.#listing = continues
      ? o.cluster.Memory.Sent.find(({ Source }) => Source === record.Path)
      : undefined;
    this.#deployed = this.#listing?.Parts ?? (continues ? o.cluster.partsOf(record.Path) : undefined) ?? [];
  }

  plan(): PathUpload {
    const { Kind, Volume } = this.#decision.record;
    if (Kind === "data" && this.#overwrites)
      throw new DataLossError(
        `deployments never overwrite data: copy files into it with creel volume cp FILE ${Volume}:/`,
      );
    if (!Volume) return this.#planConfiguration();
    return Kind === "mixed" ? this.#planMixed() : this.#planData();
  }

  /** Configuration: each task gets its own copy. */
  #planConfiguration(): PathUpload {
    const { mounted } = this.#decision;
    const hadFiles = this.#listing?.Entries.some(
      ({ Path, Digest }) => Digest !== "folder" && !isPlaceholder(Path),
    );
    if (mounted.local === "nothing" || (mounted.local === "empty folder" && hadFiles && !this.#overwrites))
      return this.#unchanged();
    const entries = this.#read((name) => this.#isExcluded(name));
    const canKeep = !mounted.declared && !this.#options.cluster.isOneOff;
    const advice = canKeep ? ` (to keep future changes, use --reset-path ${this.#shown})` : "";
    const lost = mounted.isWritten ? `; a task's changes are lost when it is replaced${advice}` : "";
    const tree = encode({ entries });
    const files = isInFixedChunks(tree, this.#deployed) ? this.#deployed : tree;
    return { files, note: describeUpload(entries) + lost, notices: [] };
  }

  #planData(): PathUpload {
    const { mounted, record, isNew } = this.#decision;
    const { Volume, Subpath } = record;
    const exists = this.#options.cluster.Volumes.includes(Volume ?? "");
    if (Subpath === SENT_SUBPATH && !exists && mounted.mayUpload && mounted.hasContent) {
      const entries = this.#read((name) => this.#isExcluded(name));
      const note = `${describeUpload(entries)} to volume ${Volume} as initial data; later deployments will not change it`;
      if (!this.#differs(entries, this.#listing?.Entries))
        return { files: this.#deployed, note, notices: [] };
      return { files: this.#tree({ entries, once: true }), note, notices: [this.#notice("sent", note)] };
    }
    const asFile = /[^/]\.(conf|cnf|ini|json|toml|ya?ml|xml|sql|sh|env|pem|key|crt)$/.test(mounted.path)
      ? " (as a directory, although the name suggests a file)"
      : "";
    const note = isNew
      ? `creating volume ${Volume} on the task's node${asFile}; copy files to it with creel volume cp`
      : `using the data in volume ${Volume}`;
    const isUnsent = mounted.uses.length > 0 && mounted.mayUpload && !mounted.declared && mounted.hasContent;
    const unsent = `${note}; local files are not uploaded (use creel volume cp)`;
    return {
      files: Subpath ? this.#deployed : [],
      note,
      notices: isUnsent ? [this.#notice("not sent", unsent)] : [],
    };
  }

  /** A mixed path: stored in a volume, where uploaded files are synced from the client and data that tasks write is retained. */
  #planMixed(): PathUpload {
    const { mounted, record } = this.#decision;
    const { Volumes } = this.#options.cluster;
    if (mounted.local === "nothing" || (mounted.local === "empty folder" && !this.#overwrites))
      return this.#unchanged();
    const localType = mounted.isLocalFile ? "file" : "folder";
    const deployedType = this.#listing?.Entries[0]?.Digest.split(" ")[0] ?? localType;
    if (localType !== deployedType)
      throw new DataLossError(
        `it is a ${localType} locally, but a ${deployedType} in volume ${record.Volume}`,
      );
    const isFirst = !Volumes.includes(record.Volume ?? "");
    const declared = this.#nestedPaths().flatMap(({ name, each }) =>
      each.outer && each.record.Kind === "data" ? name : [],
    );
    const isLeftOut = (name: string) => this.#isExcluded(name) || declared.includes(name);
    const known = this.#listing?.Kept ?? [];
    const found = findData(
      mounted.path,
      (name) => isLeftOut(name) || (!isFirst && known.includes(name)),
    ).data;
    const kept = [...new Set([...known, ...declared, ...found])];
    const isKept = (name: string) => kept.some((each) => isWithin(each, name));
    if (!isFirst && isKept("")) return { ...this.#planData(), files: this.#deployed };
    const entries = this.#read((name) => isLeftOut(name) || (!isFirst && isKept(name)));
    const tracked = new Set(mounted.isLocalFile ? [] : trackedFiles(mounted.path));
    for (const entry of entries) entry.tracked = tracked.has(entry.path);

    const names = new Set(entries.map(({ path }) => path));
    const leftEarlier = (this.#listing?.Left ?? []).map((Path) => ({
      Path,
      Digest: "",
      Mode: 0,
      Tracked: false,
    }));
    const absent = [...(this.#listing?.Entries ?? []), ...leftEarlier].filter(({ Path }) => !names.has(Path));
    const gone = absent.filter(({ Path }) => !isKept(Path) && !this.#isExcluded(Path));
    const { remove, left, notices } = this.#removals(gone, entries);
    if (!isFirst && found.length > 0)
      notices.push(
        this.#notice(
          "not sent",
          `skipping the data in ${formatPaths(found)} (to upload it, use creel volume cp)`,
        ),
      );
    const note = `${describeUpload(entries)} to volume ${record.Volume}, which stores the tasks' changes and pins them to one node (mount with :ro to avoid that)`;
    const before = this.#listing?.Entries.filter(({ Path }) => names.has(Path));
    if (remove.length === 0 && !this.#overwrites && !this.#differs(entries, before))
      return { files: this.#deployed, note, notices };
    const secrets = entries
      .map(({ path }) => path)
      .filter((path) => /^(\.env(\..*)?|secrets?|\.ssh)$/.test(path));
    const notable = [...secrets, ...found];
    if (isFirst)
      notices.push(
        this.#notice(
          "sent",
          note + (notable.length > 0 ? `; the upload includes ${formatPaths(notable)}` : ""),
        ),
      );
    if (this.#overwrites)
      notices.push(this.#notice("dropped", "overwriting the tasks' changes to files that you also changed"));
    return { files: this.#tree({ entries, kept, remove, left, overwrite: this.#overwrites }), note, notices };
  }

  /**
   * Chooses which locally missing files (`gone`) to delete from the volume: files that git tracked, and files of renamed
   * directories. Others may never have been in this checkout, so they are retained unless `--overwrite` is given. `entries` are
   * the files to upload.
   */
  #removals(
    gone: SentEntry[],
    entries: TreeEntry[],
  ): { remove: string[]; left: string[]; notices: DataNotice[] } {
    const renamed = renamedFiles(this.#listing?.Entries ?? [], entries);
    const untracked = gone
      .filter(({ Path, Digest, Tracked }) => Digest !== "folder" && !Tracked && !isPlaceholder(Path))
      .map(({ Path }) => Path)
      .filter((path) => !renamed.has(path));
    const left = this.#overwrites ? [] : untracked;
    const isNeeded = (path: string) => left.some((each) => isWithin(path, each));
    const conflict = entries.find(({ path, type }) => type !== "folder" && isNeeded(path));
    if (conflict)
      throw new DataLossError(
        `${conflict.path} is a file locally, and would replace a directory with files that git did not track: to do that, use --overwrite ${this.#shown}`,
      );
    const remove = gone.map(({ Path }) => Path).filter((path) => !isNeeded(path));
    if (untracked.length === 0) return { remove, left, notices: [] };
    // Git-ignored files are expected to be missing from other checkouts.
    const isExpected = () => ignoredFiles(this.#decision.mounted.path, left).length === left.length;
    const advice = `; to delete ${left.length > 1 ? "them" : "it"}, use --overwrite ${this.#shown}`;
    const notice = this.#overwrites
      ? this.#notice("dropped", `deleting ${formatPaths(untracked)}`)
      : this.#notice(
          "not sent",
          `keeping ${formatPaths(left)} (only in the cluster)${isExpected() ? "" : advice}`,
        );
    return { remove, left, notices: [notice] };
  }

  #unchanged(): PathUpload {
    const { Volume } = this.#decision.record;
    const state = this.#decision.mounted.local === "nothing" ? "missing" : "empty";
    const note = `${state} locally; keeping the ${Volume ? `files in volume ${Volume}` : "last upload"}`;
    return { files: this.#deployed, note, notices: [this.#notice("not sent", note)] };
  }

  #differs(entries: TreeEntry[], before: SentEntry[] | undefined): boolean {
    const was = new Set(before?.map(({ Path, Digest, Mode }) => `${Mode} ${Digest} ${Path}`));
    return (
      was.size !== entries.length ||
      entries.some(({ path, type, data, mode }) => !was.has(`${mode} ${entryDigest(type, data)} ${path}`))
    );
  }

  /** The stack's paths within this one. */
  #nestedPaths(): { name: string; each: PathDecision }[] {
    return this.#options.decisions.flatMap((each) => {
      const name = pathWithin(this.#decision.mounted.path, each.mounted.path);
      return name ? { name, each } : [];
    });
  }

  /**
   * Whether a subpath is excluded from the upload, because it is stored separately, shadowed by another mount, or not mounted.
   */
  #isExcluded(name: string): boolean {
    const { mounted } = this.#decision;
    const inner = this.#nestedPaths();
    const parts = inner.filter(({ each }) => each.outer === this.#decision && each.mounted.uses.length > 0);
    const hasOwnPlace = ({ outer, record }: PathDecision) =>
      outer !== this.#decision && record.Kind !== "configuration";
    if (inner.some((other) => isWithin(other.name, name) && hasOwnPlace(other.each))) return true;
    if (parts.some((part) => isWithin(part.name, name) || isWithin(name, part.name))) return false;
    const isCovered = (path: string): boolean =>
      path !== "." && (mounted.isCovered(path) || isCovered(posix.dirname(path)));
    return mounted.uses.length === 0 || (name !== "" && isCovered(name));
  }

  #read(isSkipped: (name: string) => boolean): TreeEntry[] {
    const root = this.#decision.mounted.path;
    const entries = readTree(root, (name) => name !== "" && isSkipped(name), this.#options.budget);
    this.localFiles = entries.filter(({ type }) => type === "file").map(({ path }) => join(root, path));
    return entries;
  }

  #tree(tree: Partial<FileTree>): Buffer {
    return encode({ ...tree, id: randomBytes(8).toString("hex") });
  }

  #notice(Kind: DataNotice["Kind"], text: string): DataNotice {
    return { Kind, Text: `${this.#shown}: ${text}` };
  }
}

const encode = (tree: Partial<FileTree>) => Buffer.from(FileTree.encode(FileTree.fromPartial(tree)).finish());

function describeUpload(entries: TreeEntry[]): string {
  const files = entries.filter(({ type }) => type !== "folder").length;
  return `uploading ${plural(files, "file")}`;
}

function formatPaths(paths: string[]): string {
  const more = paths.length > MAX_LISTED_PATHS ? ` and ${paths.length - MAX_LISTED_PATHS} more` : "";
  return paths.slice(0, MAX_LISTED_PATHS).join(", ") + more;
}
