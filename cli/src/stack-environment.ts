/** Where a project is deployed, and from what. Paths are absolute. */
export interface StackEnvironment {
  name: string;
  /** Undefined: the one that the command line or the user's configuration selects. */
  context: string | undefined;
  stack: string;
  files: string[];
  envFiles: string[];
  profiles: string[];
  variables: Record<string, string>;
  /** The names and paths of what it may use together with other environments. */
  shared: string[];
  /** The same in all checkouts, and for all environments and previews of the project. */
  project: string;
  /** Of a preview: the stack whose values count after its own. */
  sharedValuesStack?: string;
  /** Set if `--preview` has named it; `name` is then the text that the user has given. */
  preview?: PreviewOptions;
}

/** What makes a preview of the files. */
export interface PreviewOptions {
  /** What the stacks of the project's previews begin with. */
  prefix: string;
  /** The preview's name as a part of a host name. */
  label: string;
  /** With `{name}` in it. */
  hostTemplate: string;
  /** Nanoseconds; undefined: the cluster's default. */
  lifetime: number | undefined;
  /** A duration: after so long without a request it sleeps. Undefined: never. */
  idle: string | undefined;
  /** The stack whose backups it starts from. */
  copyFrom: string | undefined;
}
