/** Labels, options and the like. */
export type Labels = Record<string, string>;

/** A part of a request as responses show it: without nulls. */
export type Shown<T> = T extends object ? { [K in keyof T]: Shown<NonNullable<T[K]>> } : T;

/** `T`, in which the fields `K` are always present. */
export type With<T, K extends keyof T> = T & Required<Pick<T, K>>;

/** The items of a list that may be absent. */
export type ItemOf<T> = NonNullable<T> extends (infer Item)[] ? Item : never;

/** What all objects of the cluster have. Times are in the format of RFC 3339. */
export interface Stored {
  ID: string;
  /** An update names it, and fails if the object has changed since. */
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
  /** JSON: the wanted values by the name of each filter. */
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

/** Output of containers: in frames, or as it is for a terminal. */
export type Output = "application/vnd.docker.multiplexed-stream";
/** An archive of files or images. */
export type Tar = "application/x-tar";

/** The last line of a stream of JSON that fails after it has begun. */
export interface ErrorLine {
  error: string;
  errorDetail: { message: string };
}
