import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { readMounts } from "../../../shared/src/mounts.ts";
import { removeTreeSync } from "../../../shared/src/remove-tree.ts";

/** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH. Node has no ioctl. */
const SHUT_DOWN = 'open(D, "<", $ARGV[0]) && ioctl(D, 0x8004587D, $flag = pack("L", 2)) or die "$!\\n"';
const RELEASE_MS = 60_000;

const run = (program = "", ...args: string[]): string =>
  execFileSync(program, args, { encoding: "utf8", stdio: "pipe" });

/** An ext4 disk of one lab host, in a sparse file beside its mount point. */
export class NodeDisk {
  readonly mountPoint: string;
  readonly #image: string;

  constructor(mountPoint: string) {
    this.mountPoint = mountPoint;
    this.#image = `${mountPoint}.ext4`;
  }

  get exists(): boolean {
    return existsSync(this.#image);
  }

  /** For a host that is already running, since it does not see this machine's later mounts. */
  get mountCommand(): string[] {
    return ["mount", "-o", "loop,errors=remount-ro,noinit_itable", this.#image, this.mountPoint];
  }

  format(megabytes: number): this {
    mkdirSync(this.mountPoint, { recursive: true });
    run("mkfs.ext4", "-qF", "-E", "lazy_journal_init=1", this.#image, `${megabytes}M`);
    return this;
  }

  mount(): void {
    if (!this.#device()) run(...this.mountCommand);
  }

  async unmount(): Promise<void> {
    if (this.#device()) run("umount", "--lazy", this.mountPoint);
    // Other hosts have inherited the mount, and lose it with its mount point.
    removeTreeSync(this.mountPoint);
    mkdirSync(this.mountPoint);
    for (const end = Date.now() + RELEASE_MS; run("losetup", "-j", this.#image) !== ""; await delay(50))
      if (Date.now() > end) throw new Error(`${this.#image} is still in use`);
  }

  /** All further I/O fails, and what was only in the page cache is lost. */
  fail(): void {
    this.#requireDevice();
    run("perl", "-e", SHUT_DOWN, this.mountPoint);
  }

  /** As after a file system error. */
  turnReadOnly(): void {
    writeFileSync(`/sys/fs/ext4/${this.#requireDevice()}/trigger_fs_error`, "simulated");
  }

  /** The faults would stop any other file system too. */
  #requireDevice(): string {
    const device = this.#device();
    if (!device) throw new Error(`${this.#image} is not mounted at ${this.mountPoint}`);
    return device;
  }

  /** The loop device at the mount point, if it is that of this image. */
  #device(): string | undefined {
    const image = realpathSync(this.#image);
    const source = readMounts().findLast(({ mountPoint }) => `${mountPoint}.ext4` === image)?.source;
    if (!source?.startsWith("/dev/loop")) return undefined;
    const device = basename(source);
    return readFileSync(`/sys/block/${device}/loop/backing_file`, "utf8").trim() === image
      ? device
      : undefined;
  }
}
