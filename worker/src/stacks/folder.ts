import { execFile } from "node:child_process";
import { constants, type Stats } from "node:fs";
import * as fs from "node:fs/promises";
import { promisify } from "node:util";
import { unless } from "@creel/shared";

const { O_RDONLY, O_WRONLY, O_CREAT, O_EXCL, O_DIRECTORY, O_NOFOLLOW } = constants;
/** Opens a file without its content, so also a device or a link. Node has no name for it. */
const O_PATH = 0o10000000;
const TEMPORARY = ".creel-new";
const SYNC_TIMEOUT_MS = 10 * 60_000;

export interface Owner {
  uid: number;
  gid: number;
}

/**
 * A handle to a directory that containers may modify concurrently. Every operation addresses a single entry relative to the
 * descriptor and follows no symlinks, so none can escape the directory.
 */
export class Folder {
  readonly #handle: fs.FileHandle;

  private constructor(handle: fs.FileHandle) {
    this.#handle = handle;
  }

  /** Opens a path that containers cannot change. */
  static async open(path: string): Promise<Folder> {
    return new Folder(await fs.open(path, O_RDONLY | O_DIRECTORY));
  }

  /** Calls `work` with the parent directory and base name of `path`. Undefined if the parent does not exist. */
  async at<T>(path: string, work: (parent: Folder, name: string) => Promise<T>): Promise<T | undefined> {
    const [first, ...rest] = path.split("/");
    if (first === "..") return undefined;
    if (rest.length === 0) return await work(this, first);
    const handle = await fs
      .open(this.#path(first), O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
      .catch(unless("ENOENT", "ENOTDIR", "ELOOP"));
    try {
      return handle && (await new Folder(handle).at(rest.join("/"), work));
    } finally {
      await handle?.close();
    }
  }

  /** An entry with its data, or the target of a link. A file of more than `maxBytes` has no data. */
  async read(name: string, maxBytes: number): Promise<{ stats: Stats; data?: Buffer } | undefined> {
    const handle = await fs.open(this.#path(name), O_PATH | O_NOFOLLOW).catch(unless("ENOENT"));
    if (!handle) return undefined;
    try {
      const stats = await handle.stat();
      if (stats.isSymbolicLink()) return { stats, data: await fs.readlink(this.#path(name), "buffer") };
      return stats.isFile() && stats.size <= maxBytes
        ? { stats, data: await fs.readFile(pathOf(handle)) }
        : { stats };
    } finally {
      await handle.close();
    }
  }

  /** Lists the names of the regular files. */
  async files(): Promise<string[]> {
    const entries = await fs.readdir(pathOf(this.#handle), { withFileTypes: true });
    return entries.filter((entry) => entry.isFile()).map(({ name }) => name);
  }

  /** Does nothing if there is no such entry. */
  async setOwner(name: string, { uid, gid }: Owner): Promise<void> {
    await fs.lchown(this.#path(name), uid, gid).catch(unless("ENOENT"));
  }

  async owner(): Promise<Owner> {
    const { uid, gid } = await this.#handle.stat();
    return { uid, gid };
  }

  /** Atomically replaces an entry with a file, and syncs it to disk. */
  async writeFile(name: string, data: Buffer, mode: number, owner: Owner): Promise<void> {
    await this.remove(TEMPORARY);
    await this.createFile(TEMPORARY, data, mode, owner, { sync: true });
    await this.move(TEMPORARY, this, name);
    await this.sync();
  }

  /** Fails if the entry exists. */
  async createFile(
    name: string,
    data: Buffer,
    mode: number,
    { uid, gid }: Owner,
    { sync }: { sync: boolean },
  ): Promise<void> {
    const handle = await fs.open(this.#path(name), O_WRONLY | O_CREAT | O_EXCL, 0o600);
    try {
      await handle.writeFile(data);
      await handle.chown(uid, gid);
      await handle.chmod(mode);
      if (sync) await handle.sync();
    } finally {
      await handle.close();
    }
  }

  move(name: string, to: Folder, newName: string): Promise<void> {
    return fs.rename(this.#path(name), to.#path(newName));
  }

  /** Syncs the directory itself, but not its files' content. */
  sync(): Promise<void> {
    return this.#handle.sync();
  }

  async syncFileSystem(): Promise<void> {
    await promisify(execFile)("sync", ["-f", "."], { cwd: pathOf(this.#handle), timeout: SYNC_TIMEOUT_MS });
  }

  async writeLink(name: string, target: Buffer): Promise<void> {
    await this.remove(name);
    await fs.symlink(target, this.#path(name));
  }

  /** Opens a folder, which is created unless it exists. */
  async ensureFolder(name: string, mode: number): Promise<Folder> {
    await fs.mkdir(this.#path(name), mode).catch(unless("EEXIST"));
    return new Folder(await fs.open(this.#path(name), O_RDONLY | O_DIRECTORY | O_NOFOLLOW));
  }

  /** Creates a folder unless it exists, and sets its mode and owner. */
  async writeFolder(name: string, mode: number, { uid, gid }: Owner): Promise<void> {
    const handle = (await this.ensureFolder(name, mode)).#handle;
    try {
      await handle.chown(uid, gid);
      await handle.chmod(mode);
    } finally {
      await handle.close();
    }
  }

  /** Removes a file, a link or an empty folder. */
  async remove(name: string): Promise<void> {
    await fs.unlink(this.#path(name)).catch(unless("ENOENT", "EISDIR", "EBUSY"));
    await fs.rmdir(this.#path(name)).catch(unless("ENOENT", "ENOTEMPTY", "ENOTDIR", "EBUSY"));
  }

  close(): Promise<void> {
    return this.#handle.close();
  }

  #path(name: string): string {
    return `${pathOf(this.#handle)}/${name}`;
  }
}

const pathOf = ({ fd }: fs.FileHandle) => `/proc/self/fd/${fd}`;
