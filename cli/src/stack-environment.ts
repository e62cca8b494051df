/** An environment from creel.yaml: a deployment target and its source files. Paths are absolute. */
export interface StackEnvironment {
  name: string;
  /** Undefined: the one that the command line or the user's configuration selects. */
  context: string | undefined;
  stack: string;
  files: string[];
  envFiles: string[];
  profiles: string[];
  variables: Record<string, string>;
  /** The only variables that are read from the shell; undefined for all. */
  shellVariables?: string[] | undefined;
  /** Names and paths of the resources that may be shared with other environments. */
  shared: string[];
  /** The only ports that are published, as `SERVICE` or `SERVICE:CONTAINER_PORT`; undefined for all. */
  publish?: string[] | undefined;
  /** Services with both `build` and `image` are built. */
  alwaysBuilds?: boolean | undefined;
  /** The build arguments in which an image that is promoted to it may differ. */
  irrelevantBuildArgs?: string[] | undefined;
  /** As with `--with-registry-auth`. */
  sendsLogin?: boolean | undefined;
  /** `creel init` has written its file. */
  isFromInit?: boolean;
  /** The project name: the same in all checkouts, environments and previews. */
  project: string;
  /** For a preview: the stack that supplies fallback cluster values. */
  sharedValuesStack?: string;
  /** Set for `--preview`; `name` is then the option's value. */
  preview?: PreviewOptions;
}

export interface PreviewOptions {
  /** The common prefix of the project's preview stacks. */
  prefix: string;
  /** The preview's name as a DNS label. */
  label: string;
  /** A hostname that contains `{name}`. */
  hostTemplate: string;
  /** Nanoseconds; undefined: the cluster's default. */
  lifetime: number | undefined;
  /** The idle duration after which the preview scales to zero; undefined for never. */
  idle: string | undefined;
  /** The stack whose backups seed the preview's volumes. */
  copyFrom: string | undefined;
}

/** For messages: `environment staging` or `preview pr-12`. */
export function describeEnvironment({ name, preview }: Pick<StackEnvironment, "name" | "preview">): string {
  return `${preview ? "preview" : "environment"} ${name}`;
}
