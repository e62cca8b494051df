/** Labels, options and the like. */
export type Labels = Record<string, string>;

/** A request type as it appears in responses: with all nulls removed. */
export type Shown<T> = T extends object ? { [K in keyof T]: Shown<NonNullable<T[K]>> } : T;

/** `T`, in which the fields `K` are always present. */
export type With<T, K extends keyof T> = T & Required<Pick<T, K>>;

/** The items of a list that may be absent. */
export type ItemOf<T> = NonNullable<T> extends (infer Item)[] ? Item : never;

/** The fields common to all cluster objects. Times are RFC 3339. */
export interface Stored {
  ID: string;
  /** For optimistic locking: an update passes this version, and fails if the object has changed since. */
  Version: { Index: number };
  CreatedAt: string;
  UpdatedAt: string;
}

/** A node as other objects refer to it. */
export interface NodeName {
  ID: string;
  Hostname: string;
}

/** The query of a list or a prune. */
export type FilterQuery = {
  /** A JSON object that maps filter names to values. */
  filters?: string;
};

/** The query of an update. */
export type VersionQuery = {
  /** `Version.Index` of the object that the change is based on. */
  version: number;
};

/** The query of the logs of a container, task or service. */
export type LogQuery = Partial<
  Record<"stdout" | "stderr" | "follow" | "timestamps" | "details", boolean> &
    Record<"since" | "until" | "tail", string>
>;

/** Container output: multiplexed frames, or a raw stream if the container has a TTY. */
export type Output = "application/vnd.docker.multiplexed-stream";
/** An archive of files or images. */
export type Tar = "application/x-tar";

/** The last line of a JSON stream that fails midway. */
export interface ErrorLine {
  error: string;
  errorDetail: { message: string };
}
