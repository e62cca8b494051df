import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, realpathSync, renameSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { readMounts } from "../../../shared/src/host/mounts.ts";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";

/** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. Node has no ioctl. */
const SHUT_DOWN = 'open(D, "<", $ARGV[0]) && ioctl(D, 0x8004587D, $flag = pack("L", 2)) or die "$!\\n"';
const RELEASE_MS = 60_000;

const run = (program = "", ...args: string[]): string =>
  execFileSync(program, args, { encoding: "utf8", stdio: "pipe" });

/** The file systems of disks. The faults need ext4, except that {@link NodeDisk.fail} also works on XFS. */
export const FILE_SYSTEMS = ["ext4", "xfs", "btrfs"] as const;
/** One of {@link FILE_SYSTEMS}. */
export type FileSystem = (typeof FILE_SYSTEMS)[number];

/** A disk of one lab host, in a sparse file beside its mount point. */
export class NodeDisk {
  readonly mountPoint: string;
  #kind: FileSystem;

  constructor(mountPoint: string) {
    this.mountPoint = mountPoint;
    this.#kind = FILE_SYSTEMS.find((kind) => existsSync(`${mountPoint}.${kind}`)) ?? "ext4";
  }

  get #image(): string {
    return `${this.mountPoint}.${this.#kind}`;
  }

  get exists(): boolean {
    return existsSync(this.#image);
  }

  /** The mount command for a host that is already running, since it does not see this machine's later mounts. */
  get mountCommand(): string[] {
    const options = this.#kind === "ext4" ? "loop,errors=remount-ro,noinit_itable" : "loop";
    return ["mount", "-o", options, this.#image, this.mountPoint];
  }

  format(megabytes: number, kind: FileSystem = "ext4"): this {
    this.#kind = kind;
    mkdirSync(this.mountPoint, { recursive: true });
    run("truncate", `--size=${megabytes}M`, this.#image);
    run(`mkfs.${kind}`, ...(kind === "ext4" ? ["-qF", "-E", "lazy_journal_init=1"] : ["-qf"]), this.#image);
    return this;
  }

  mount(): void {
    if (!this.#device()) run(...this.mountCommand);
  }

  async unmount(): Promise<void> {
    if (this.#device()) run("umount", "--lazy", this.mountPoint);
    // Other hosts have inherited the mount. Removing the mount point detaches it there.
    removeTreeSync(this.mountPoint);
    mkdirSync(this.mountPoint);
    for (const end = Date.now() + RELEASE_MS; run("losetup", "-j", this.#image) !== ""; await delay(50))
      if (Date.now() > end) throw new Error(`${this.#image} is still in use`);
  }

  /** Copies the mounted disk at one instant, as a provider's snapshot does. */
  snapshot(): void {
    this.#requireDevice();
    run("fsfreeze", "--freeze", this.mountPoint);
    try {
      run("cp", "--sparse=always", this.#image, `${this.#image}.snapshot`);
    } finally {
      run("fsfreeze", "--unfreeze", this.mountPoint);
    }
  }

  /** Restores the unmounted disk from its last snapshot. */
  revert(): void {
    renameSync(`${this.#image}.snapshot`, this.#image);
  }

  /** The bytes written to the device so far, after flushing the page cache. */
  bytesWritten(): number {
    run("sync", "-f", this.mountPoint);
    const counters = readFileSync(`/sys/block/${this.#requireDevice()}/stat`, "utf8").trim().split(/\s+/);
    return Number(counters[6]) * 512;
  }

  /** Makes all further I/O fail, and discards what was only in the page cache. */
  fail(): void {
    this.#requireDevice();
    run("perl", "-e", SHUT_DOWN, this.mountPoint);
  }

  /** Makes the file system read-only by triggering an ext4 error. */
  turnReadOnly(): void {
    writeFileSync(`/sys/fs/ext4/${this.#requireDevice()}/trigger_fs_error`, "simulated");
  }

  /** Throws unless this disk is mounted: a fault would otherwise hit whichever file system holds the mount point. */
  #requireDevice(): string {
    const device = this.#device();
    if (!device) throw new Error(`${this.#image} is not mounted at ${this.mountPoint}`);
    return device;
  }

  /** The loop device at the mount point, if it is that of this image. */
  #device(): string | undefined {
    const image = realpathSync(this.#image);
    const source = readMounts().findLast(({ mountPoint }) => `${mountPoint}.${this.#kind}` === image)?.source;
    if (!source?.startsWith("/dev/loop")) return undefined;
    const device = basename(source);
    return readFileSync(`/sys/block/${device}/loop/backing_file`, "utf8").trim() === image
      ? device
      : undefined;
  }
}
