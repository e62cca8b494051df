// Heuristics by which clients and nodes recognize application data files.
import { posix } from "node:path";
import { sha256Hex } from "../util/sha256.ts";

const DATA_NAME = /(\.(db|sqlite\d?|rdb|aof|log|mdb|duckdb)|-(wal|shm|journal)|acme\.json)$/i;
const DATA_MAGIC = /^(SQLite format 3\0|REDIS\d{4})/;
/** Files that mark their whole directory as a database: PostgreSQL, MySQL, MongoDB, Redis, LevelDB. */
const DATABASE_MARK = /^(PG_VERSION|ibdata1|aria_log_control|WiredTiger|.*\.aof\.manifest|MANIFEST-\d{6})$/;

/** The number of leading bytes needed to recognize a database file. */
export const DATA_START_BYTES = 16;

/** Whether a file is a database, a log or the like, by its name or its first bytes. */
export function isDataFile(name: string, content: Buffer | undefined): boolean {
  return DATA_NAME.test(name) || DATA_MAGIC.test(content?.toString("latin1", 0, DATA_START_BYTES) ?? "");
}

/** Whether a directory with these entries holds a database. */
export function isDatabaseFolder(names: string[]): boolean {
  return names.some((name) => DATABASE_MARK.test(name));
}

/** Whether a POSIX path is `folder` or inside it. An empty `folder` contains every path. */
export function isWithin(folder: string, path: string): boolean {
  return folder === "" || path === folder || path.startsWith(`${folder}/`);
}

/** The files and folders of a tree that are data. */
export function dataPathsIn(entries: { path: string; type: string; data: Buffer }[]): string[] {
  return entries.flatMap(({ path, type, data }) => {
    if (type !== "file") return [];
    if (isDatabaseFolder([posix.basename(path)])) return posix.dirname(path).replace(/^\.$/, "");
    return isDataFile(path, data) ? path : [];
  });
}

/** The fingerprint by which file tree entries are compared. */
export function entryDigest(type: string, data: Buffer | undefined): string {
  return type === "folder" || !data ? type : `${type} ${sha256Hex(data)}`;
}

const PLACEHOLDERS = new Set([".gitkeep", ".gitignore", ".keep", ".placeholder", ".DS_Store"]);

/** Whether a file is only a placeholder, such as `.gitkeep`. */
export const isPlaceholder = (path: string): boolean => PLACEHOLDERS.has(posix.basename(path));
