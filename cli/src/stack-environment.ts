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
}
