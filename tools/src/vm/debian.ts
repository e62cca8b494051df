import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { removeTreeSync } from "../../../shared/src/host/remove-tree.ts";

const CACHE = "/var/cache/creel-test";
const STALE_MS = 3_600_000;
const SUITE = "bookworm";
const MIRROR = "http://deb.debian.org/debian";
const UNNEEDED = ["/usr/share/doc/*", "/usr/share/man/*", "/usr/share/locale/*", "/usr/share/info/*"];
/** Units that are useless on a short-lived machine. */
const MASKED = [
  "apt-daily.timer",
  "apt-daily-upgrade.timer",
  "dpkg-db-backup.timer",
  "e2scrub_all.timer",
  "e2scrub_reap.service",
  "fstrim.timer",
  "getty@tty1.service",
  "serial-getty@ttyS0.service",
  "systemd-timesyncd.service",
];

/** What a virtual machine's Debian has besides the minimal system. */
export interface DebianRecipe {
  /** The Debian release; by default 12. */
  suite?: string;
  packages: string[];
  /** A second Debian release, from which packages can be selected as NAME/SUITE. */
  extraSuite?: string;
  /** Files by their path. */
  files: Record<string, string>;
  /** Enabled units, by the target that wants them. */
  enabled: Record<string, string[]>;
  /** The label and size of the disk. */
  disk: { label: string; size: string };
}

/** A bootable Debian image. Its disk is never written to. */
export interface DebianDisk {
  disk: string;
  kernel: string;
  initrd: string;
}

/** Builds a Debian image from the recipe, cached under `name` in /var/cache/creel-test. */
export function debianDisk(name: string, recipe: DebianRecipe): DebianDisk {
  return kept(name, JSON.stringify([SUITE, UNNEEDED, MASKED, recipe]), (directory) =>
    build(directory, recipe),
  );
}

/** A copy of the image with a package installed, cached in the same way. */
export function withPackage(name: string, debian: DebianDisk, file: string): DebianDisk {
  const content = createHash("sha256").update(readFileSync(file)).digest("hex");
  return kept(name, JSON.stringify([debian.disk, content]), (directory) => {
    const copy = inDirectory(directory);
    copyDisk(debian.disk, copy.disk);
    cpSync(debian.kernel, copy.kernel);
    cpSync(debian.initrd, copy.initrd);
    changeDisk(copy.disk, (root) => {
      cpSync(file, join(root, "root/package.deb"));
      run("chroot", root, "dpkg", "--install", "/root/package.deb");
      rmSync(join(root, "root/package.deb"));
    });
  });
}

/** Makes a sparse copy of a disk. */
export function copyDisk(from: string, to: string): void {
  run("cp", "--sparse=always", "--reflink=auto", from, to);
}

/** Mounts a disk, calls `change` with the mount point, and unmounts it. */
export function changeDisk(disk: string, change: (root: string) => void): void {
  const root = mkdtempSync(`${disk}.mounted-`);
  try {
    run("mount", "-o", "loop", disk, root);
    try {
      change(root);
    } finally {
      run("umount", root);
    }
  } finally {
    removeTreeSync(root);
  }
}

function inDirectory(directory: string): DebianDisk {
  return {
    disk: join(directory, "root.ext4"),
    kernel: join(directory, "vmlinuz"),
    initrd: join(directory, "initrd"),
  };
}

function build(directory: string, recipe: DebianRecipe): void {
  const { suite = SUITE, packages, extraSuite, files, enabled, disk } = recipe;
  const tree = join(directory, "tree");
  run(
    "mmdebstrap",
    "--quiet",
    "--variant=minbase",
    "--format=directory",
    `--include=${packages.join(",")}`,
    "--aptopt=Acquire::Languages none",
    ...UNNEEDED.map((path) => `--dpkgopt=path-exclude=${path}`),
    suite,
    tree,
    ...(extraSuite ? [suite, extraSuite].map((name) => `deb ${MIRROR} ${name} main`) : []),
  );
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(join(tree, path, ".."), { recursive: true });
    rmSync(join(tree, path), { force: true });
    writeFileSync(join(tree, path), content);
  }
  const units = join(tree, "etc/systemd/system");
  for (const [target, wanted] of Object.entries(enabled)) {
    mkdirSync(join(units, `${target}.wants`), { recursive: true });
    for (const unit of wanted) symlinkSync(unit, join(units, `${target}.wants`, unit.split("/").at(-1)!));
  }
  for (const unit of MASKED) symlinkSync("/dev/null", join(units, unit));
  const target = inDirectory(directory);
  for (const name of readdirSync(join(tree, "boot"))) {
    if (name.startsWith("vmlinuz-")) cpSync(join(tree, "boot", name), target.kernel);
    if (name.startsWith("initrd.img-")) cpSync(join(tree, "boot", name), target.initrd);
  }
  run("mke2fs", "-q", "-t", "ext4", "-L", disk.label, "-d", tree, target.disk, disk.size);
  removeTreeSync(tree);
}

/** Makes a directory in the cache unless it exists, and removes the earlier ones of the same name. */
function kept(name: string, recipe: string, make: (directory: string) => void): DebianDisk {
  const path = join(CACHE, `${name}-${createHash("sha256").update(recipe).digest("hex").slice(0, 16)}`);
  if (!existsSync(path)) {
    mkdirSync(CACHE, { recursive: true });
    const ours = new RegExp(`^${name}-[0-9a-f]{16}$`);
    for (const other of readdirSync(CACHE)) {
      const isStale =
        other.startsWith("making-") && Date.now() - statSync(join(CACHE, other)).mtimeMs > STALE_MS;
      if (ours.test(other) || isStale) removeTreeSync(join(CACHE, other));
    }
    const making = mkdtempSync(join(CACHE, "making-"));
    try {
      make(making);
      // another run may have been faster
      if (!existsSync(path)) renameSync(making, path);
    } finally {
      removeTreeSync(making);
    }
  }
  return inDirectory(path);
}

function run(command: string, ...args: string[]): void {
  execFileSync(command, args, { stdio: ["ignore", "ignore", "inherit"] });
}
