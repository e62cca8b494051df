import { maxOf } from "@creel/shared";
import type { Static } from "@creel/shared/api/schema";
import type {
  RecordedPath,
  RecordSchema,
  SentListing,
  StackMemory,
  StackTarget,
} from "@creel/shared/api/stack-records";
import type { StackPaths } from "@creel/shared/api/stacks";
import { dataPathsIn, entryDigest } from "@creel/shared/data-files";
import { PathKind, StackPath, StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { FileTree, type SentFiles } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { createdPaths, nodesWithPath, recordOf, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { factsIn } from "@creel/shared/service-facts";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend/backend.ts";

const KINDS: Record<RecordedPath["Kind"], PathKind> = {
  configuration: PathKind.PATH_KIND_CONFIGURATION,
  data: PathKind.PATH_KIND_DATA,
  mixed: PathKind.PATH_KIND_MIXED,
};

/** The fields of a deployment that change its stack's record. */
export function fromRecord(
  given: Static<typeof RecordSchema> | null | undefined,
): Pick<Deploy, "record" | "resetPaths" | "resetEnvironment"> {
  if (!given) return { record: undefined, resetPaths: [] };
  const { Files: files, Folder: folder, Repository, Project, Environment, Shared } = given.Source;
  const paths = given.Paths.map((each) =>
    StackPath.fromPartial({
      path: each.Path,
      absolute: each.Absolute ?? "",
      kind: KINDS[each.Kind],
      volume: each.Volume ?? "",
      subpath: each.Subpath ?? "",
      nodePath: each.NodePath ?? "",
      nodeIds: each.NodeIDs ?? [],
      created: each.Created || undefined,
      gitTree: each.GitTree ?? undefined,
    }),
  );
  const names = { project: Project ?? undefined, environment: Environment ?? undefined };
  const record = StackRecord.fromPartial({
    paths,
    source: {
      files,
      folder,
      repository: Repository ?? "",
      ...names,
      sharing: Shared ? { names: Shared } : undefined,
    },
  });
  return { record, resetPaths: given.Reset ?? [], resetEnvironment: given.ResetEnvironment || undefined };
}

/** How a command has chosen its stack. */
export function fromTarget(given: StackTarget | null | undefined): Deploy["target"] {
  return given
    ? { environment: given.Environment ?? undefined, inferred: given.Inferred ?? false }
    : undefined;
}

/** A stack's record, and the files that its services have. */
export function toMemory(view: ClusterView, stack: string): StackMemory {
  const { source, paths = [] } = recordOf(view, stack) ?? {};
  const sent = view
    .services()
    .filter(({ spec }) => spec?.labels[STACK_LABEL] === stack && factsIn(spec.labels).runOf === undefined)
    .flatMap(({ spec }) => spec?.task?.container?.sent?.files ?? [])
    .filter(({ parts }) => parts.length > 0);
  const sentAt = ({ parts }: SentFiles) =>
    maxOf(
      parts.map((id) => view.of(STACK_VALUES).get(id)?.meta.version ?? 0),
      0,
    );
  // after a deployment of only some services, the others have older files
  const newest = new Map(sent.sort((a, b) => sentAt(a) - sentAt(b)).map((each) => [each.source, each]));
  return {
    ...(source && { Source: { Files: source.files, Folder: source.folder, Repository: source.repository } }),
    Paths: paths.map(toPath),
    Sent: [...newest.values()].flatMap((files) => toListing(view, files) ?? []),
    OutdatedNodes: [],
    Recording: true,
  };
}

export function toOtherStacks(view: ClusterView, stack: string): StackPaths["Others"] {
  return view
    .of(STACK_RECORDS)
    .list()
    .filter(({ id, source }) => id !== stack && (source?.environment || !source?.project))
    .map(({ id, source, paths }) => ({
      Project: source?.project,
      Folders: [...new Set([source?.folder, ...paths.map(({ createdFrom }) => createdFrom)])].filter(
        (each) => each !== undefined,
      ),
      Created: createdPaths(view, id).map(({ nodePath }) => nodePath),
    }));
}

function toPath(stored: StackPath): RecordedPath {
  const { path, absolute, kind, volume, subpath, nodePath, created, gitTree } = stored;
  return {
    Path: path,
    Absolute: absolute || undefined,
    Kind: (Object.keys(KINDS) as RecordedPath["Kind"][]).find((name) => KINDS[name] === kind) ?? "data",
    Volume: volume || undefined,
    Subpath: subpath || undefined,
    NodePath: nodePath || undefined,
    Created: created,
    ...(gitTree && { GitTree: gitTree }),
    NodeIDs: nodesWithPath(stored),
  };
}

/** Undefined if the values are not a valid file tree, since any client can store arbitrary data. */
function toListing(view: ClusterView, { source, parts }: SentFiles): SentListing | undefined {
  let tree: FileTree;
  try {
    tree = FileTree.decode(Buffer.concat(parts.flatMap((id) => view.of(STACK_VALUES).get(id)?.data ?? [])));
  } catch {
    // the service's tasks fail, and report the error
    return undefined;
  }
  return {
    Source: source,
    Parts: parts,
    Entries: tree.entries.map(({ path, type, data, mode, tracked }) => ({
      Path: path,
      Digest: entryDigest(type, data),
      Mode: mode,
      Tracked: tracked,
    })),
    Kept: [...new Set([...tree.kept, ...dataPathsIn(tree.entries)])],
    Left: tree.left,
  };
}
