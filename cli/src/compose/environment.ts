/** The loader's access to the local machine. */
export interface Environment {
  /** Reads a file, or standard input for `-`; throws as node:fs does. */
  read(path: string): Buffer;
  env: Record<string, string | undefined>;
  /** The base directory for relative paths. */
  folder: string;
}
