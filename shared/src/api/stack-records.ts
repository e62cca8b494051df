import { maybe, type Static, Type } from "./schema.ts";

const Path = Type.String({ maxLength: 4_096 });

const RecordedPathSchema = Type.Object({
  /** The same for all clients: ./data, ~/data, /srv/data. */
  Path,
  /** If the file has it as an absolute path. */
  Absolute: maybe(Path),
  /** `mixed`: a folder in a volume; sent files follow the client, and what tasks write is data. */
  Kind: Type.Union([Type.Literal("configuration"), Type.Literal("data"), Type.Literal("mixed")]),
  Volume: maybe(Path),
  Subpath: maybe(Path),
  NodePath: maybe(Path),
  /** The nodes that have `NodePath`; none: all, or none yet. In answers, those on which tasks have had it, if any has. */
  NodeIDs: maybe(Type.Array(Type.String({ maxLength: 64 }))),
});
/** What a path of the compose file is, and where. Without `Volume` and `NodePath`, each task gets a copy. */
export type RecordedPath = Static<typeof RecordedPathSchema>;

const StackSourceSchema = Type.Object({
  /** The compose files, from the project's folder. */
  Files: Type.Array(Path),
  /** HOST:PATH */
  Folder: Path,
  /** The git repository, and the folder within it. */
  Repository: maybe(Path),
  /** Of a project with a creel.yaml: its name, and that of the environment. */
  Project: maybe(Path),
  Environment: maybe(Path),
  /** The names and paths that its environments may have in common. */
  Shared: maybe(Type.Array(Path)),
});
/** Where a deployment comes from. */
export type StackSource = Static<typeof StackSourceSchema>;

/** What a deployment adds to its stack's record. */
export const RecordSchema = Type.Object({
  Source: StackSourceSchema,
  /** It is refused if the record has one of them as data in another place. */
  Paths: Type.Array(RecordedPathSchema),
  /** The paths that the record is to forget first. */
  Reset: maybe(Type.Array(Path)),
  /** The record forgets which environment the stack was. */
  ResetEnvironment: maybe(Type.Boolean()),
});

/** The files that were last sent for a path. */
export interface SentListing {
  /** As the compose file names the path. */
  Source: string;
  Parts: string[];
  /** `Tracked`: git had the file. */
  Entries: { Path: string; Digest: string; Mode: number; Tracked: boolean }[];
  /** The paths among and beside them that are data. */
  Kept: string[];
  /** Files that were sent earlier, and have stayed although a client lacked them. */
  Left?: string[];
}

/** What the cluster remembers of a stack. */
export interface StackMemory {
  Source?: StackSource;
  Paths: RecordedPath[];
  Sent: SentListing[];
  /** The services with data that still run the image that they had in Docker. */
  MigratedImages?: string[];
  /** The connected nodes that are older than 0.4.0. Daemons up to 0.5.0 also list those that are down. */
  OutdatedNodes: string[];
  /** Whether all managers keep the record, and place tasks by it. Always true since 0.6.0. */
  Recording: boolean;
}

/** How a command has chosen its stack. Without either field, the user has named the stack itself. */
export const StackTargetSchema = Type.Object({
  /** The request is refused if the stack is another environment. */
  Environment: maybe(Path),
  /** The name is from a folder or compose file. The request is refused if the stack is an environment. */
  Inferred: maybe(Type.Boolean()),
});
/** See {@link StackTargetSchema}. */
export type StackTarget = Static<typeof StackTargetSchema>;

/** An object of the cluster, and what it is to one stack. */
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
