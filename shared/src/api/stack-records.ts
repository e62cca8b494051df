import { maybe, type Static, Type } from "./schema.ts";

const Path = Type.String({ maxLength: 4_096 });

const RecordedPathSchema = Type.Object({
  /** The same for all clients: ./data, ~/data, /srv/data. */
  Path,
  /** Set if the compose file gives an absolute path. */
  Absolute: maybe(Path),
  /** `mixed`: a directory in a volume, where uploaded files are synced from the client and files written by tasks are data. */
  Kind: Type.Union([Type.Literal("configuration"), Type.Literal("data"), Type.Literal("mixed")]),
  Volume: maybe(Path),
  Subpath: maybe(Path),
  NodePath: maybe(Path),
  /** `NodePath` was missing, and a node creates it. */
  Created: maybe(Type.Boolean()),
  /** The git tree or blob that `NodePath` has checked out; empty if it has none. Only a client on that node sets it. */
  GitTree: maybe(Type.String({ maxLength: 64 })),
  /**
   * The nodes that have `NodePath`; empty means all nodes, or none yet. In responses, the nodes where tasks have mounted it, if
   * any.
   */
  NodeIDs: maybe(Type.Array(Type.String({ maxLength: 64 }))),
});
/** The kind and location of a path in the compose file. Without `Volume` and `NodePath`, each task gets a copy. */
export type RecordedPath = Static<typeof RecordedPathSchema>;

const StackSourceSchema = Type.Object({
  /** The compose files, relative to the project directory. */
  Files: Type.Array(Path),
  /** HOST:PATH */
  Folder: Path,
  /** The git repository, and the folder within it. */
  Repository: maybe(Path),
  /** For a project with a creel.yaml: the names of the project and the environment. */
  Project: maybe(Path),
  Environment: maybe(Path),
  /** The names and paths that its environments may have in common. */
  Shared: maybe(Type.Array(Path)),
});
/** Where a deployment comes from. */
export type StackSource = Static<typeof StackSourceSchema>;

/** A deployment's update to its stack's record. */
export const RecordSchema = Type.Object({
  Source: StackSourceSchema,
  /** The deployment is rejected if one of these paths is recorded as data in a different location. */
  Paths: Type.Array(RecordedPathSchema),
  /** Paths to remove from the record first. */
  Reset: maybe(Type.Array(Path)),
  /** Clears the stack's recorded environment. */
  ResetEnvironment: maybe(Type.Boolean()),
});

/** The files that were last uploaded for a path. */
export interface SentListing {
  /** The path as written in the compose file. */
  Source: string;
  Parts: string[];
  /** `Tracked`: the file was tracked by git. */
  Entries: { Path: string; Digest: string; Mode: number; Tracked: boolean }[];
  /** The paths among or next to the entries that hold data. */
  Kept: string[];
  /** Previously uploaded files that were retained although a client lacked them. */
  Left?: string[];
}

/** The cluster's stored record of a stack. */
export interface StackMemory {
  Source?: StackSource;
  Paths: RecordedPath[];
  Sent: SentListing[];
  /** Always empty. Clients of 0.8.0 read it. */
  OutdatedNodes: string[];
  /** Always true: the managers keep the record, and place tasks by it. */
  Recording: boolean;
}

/** How a command has chosen its stack. Without either field, the user has named the stack itself. */
export const StackTargetSchema = Type.Object({
  /** The request is rejected if the stack is a different environment. */
  Environment: maybe(Path),
  /** The name was inferred from a directory or compose file. The request is rejected if the stack is an environment. */
  Inferred: maybe(Type.Boolean()),
});
/** See {@link StackTargetSchema}. */
export type StackTarget = Static<typeof StackTargetSchema>;

/** A cluster object and its relation to one stack. */
export interface ScopedObject {
  /** A node's folder with data counts as a volume, with its path as the name. */
  Kind: "service" | "volume" | "network" | "secret" | "config";
  Name: string;
  ID?: string;
  /** `shared`: the stack uses it, but another owns or uses it too. `free`: no stack owns or uses it. */
  Relation: "own" | "shared" | "foreign" | "free";
  /** The other stack that owns or uses it. */
  Stack?: string;
}
