// How clients and nodes recognize the files that programs keep their data in.
import { createHash } from "node:crypto";
import { posix } from "node:path";

const DATA_NAME = /(\.(db|sqlite\d?|rdb|aof|log|mdb|duckdb)|-(wal|shm|journal)|acme\.json)$/i;
const DATA_START = /^(SQLite format 3\0|REDIS\d{4})/;
/** Files that make their whole folder a database's: PostgreSQL, MySQL, MongoDB, Redis, LevelDB. */
const DATABASE_MARK = /^(PG_VERSION|ibdata1|aria_log_control|WiredTiger|.*\.aof\.manifest|MANIFEST-\d{6})$/;
/** The paths of a machine that programs mount to work with it, and not to keep data in. */
const SYSTEM_PATH =
  /^\/$|\.sock$|^\/(dev|proc|sys|run|tmp|etc|lib|boot|usr|var\/(run|log|tmp))$|^\/(dev|proc|sys|run|etc|lib|var\/(run|log))\//;

/** So many bytes at its start tell a database. */
export const DATA_START_BYTES = 16;

/** Whether a file is a database, a log or the like, by its name or its first bytes. */
export function isDataFile(name: string, content: Buffer | undefined): boolean {
  return DATA_NAME.test(name) || DATA_START.test(content?.toString("latin1", 0, DATA_START_BYTES) ?? "");
}

/** Whether a folder with these names is a database's. */
export function isDatabaseFolder(names: string[]): boolean {
  return names.some((name) => DATABASE_MARK.test(name));
}

/** Whether a path of a node belongs to its system, so that that of another node does as well. */
export function isSystemPath(path: string): boolean {
  return SYSTEM_PATH.test(path);
}

/** Whether a path with slashes is `folder`, or within it. The empty path has all others within it. */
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

/** What an entry of a tree is compared by. */
export function entryDigest(type: string, data: Buffer | undefined): string {
  return type === "folder" || !data ? type : `${type} ${createHash("sha256").update(data).digest("hex")}`;
}

const PLACEHOLDERS = new Set([".gitkeep", ".gitignore", ".keep", ".placeholder", ".DS_Store"]);

/** Whether a file only makes git keep its folder. */
export const isPlaceholder = (path: string): boolean => PLACEHOLDERS.has(posix.basename(path));
