// Identifies the disk that holds a path, and checks its health.
import { execFile } from "node:child_process";
import { access, constants, type FileHandle, open, readFile, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { type Millis, unless } from "@creel/shared";
import type { FullDisk, Place } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type MountEntry, readMounts } from "@creel/shared/mounts";

/** Opens a directory without reading it, which also works on a failed disk. Node has no name for it. */
const O_PATH = 0o10000000;
const BLKID_TIMEOUT_MS = 10_000;
const SHARED_TYPES = /^(nfs|cifs|smb|ceph|lustre|beegfs|gpfs|gfs2|ocfs2|9p|virtiofs|fuse(\.|$))/;
/**
 * Usage thresholds in percent, with hysteresis: set at `from`, cleared below `until`. Changes below `step` are not reported, as
 * each report costs a Raft entry.
 */
const FULL = { from: 90, until: 85, step: 2 };

/** A mounted file system. It has no device number, because those change between boots. */
export interface Disk {
  mountPoint: string;
  /** Empty if it is unknown, and for the root file system, which is always the right one. */
  uuid: string;
  /** The subvolumes of btrfs have one UUID, and the datasets of ZFS have none. A record that lacks it gets it at its next use. */
  subvolume?: string | undefined;
  /** Other nodes may mount it too, as with NFS. */
  isShared: boolean;
}

export type Condition = Place["condition"];

/** The disk of the path, or of its nearest parent that exists. */
export async function diskOf(path: string): Promise<Disk> {
  await using directory = await openNearest(path, O_PATH);
  const id = /^mnt_id:\s+(\d+)/m.exec(await readFile(`/proc/self/fdinfo/${directory.fd}`, "utf8"))?.[1];
  const mount = readMounts().find((each) => each.id === id);
  if (!mount || mount.mountPoint === "/") return { mountPoint: "/", uuid: "", isShared: false };
  const { mountPoint, subvolume, type } = mount;
  return { mountPoint, uuid: await uuidOf(mount), subvolume, isShared: SHARED_TYPES.test(type) };
}

export function isMounted({ mountPoint }: Disk): boolean {
  return mountPoint === "/" || readMounts().some((each) => each.mountPoint === mountPoint);
}

/** A disk that is mounted over the recorded one counts as a replacement. */
export function compareDisks(recorded: Disk, found: Disk): "ok" | "missing" | "replaced" {
  if (found.mountPoint !== recorded.mountPoint) return isMounted(recorded) ? "replaced" : "missing";
  const differs = (key: "uuid" | "subvolume") => recorded[key] && found[key] && recorded[key] !== found[key];
  return differs("uuid") || differs("subvolume") ? "replaced" : "ok";
}

/** Checks that the disk is writable without creating a file, so that an idle disk can spin down and a full one passes. */
export async function checkWritable(path: string): Promise<"ok" | "read-only" | "failed"> {
  try {
    await using directory = await openNearest(path, constants.O_RDONLY);
    await access(`/proc/self/fd/${directory.fd}`, constants.W_OK);
    // After an error, ext4 may still claim to be writable.
    await directory.sync();
    return "ok";
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EROFS") return "read-only";
    return isDiskError(error) ? "failed" : "ok";
  }
}

export function isDiskError(error: unknown): boolean {
  return ["EIO", "ENODEV", "ESTALE", "ENOTCONN"].includes((error as NodeJS.ErrnoException).code ?? "");
}

/** Undefined unless the disk of the path, or of its nearest parent, is nearly full of bytes or inodes, as `df` counts them. */
export async function checkDiskUsage(
  path: string,
  before: FullDisk | undefined,
  now: Millis,
): Promise<FullDisk | undefined> {
  await using directory = await openNearest(path, O_PATH);
  const { blocks, bfree, bavail, files, ffree } = await statfs(`/proc/self/fd/${directory.fd}`);
  const ofBytes = (blocks - bfree) / (blocks - bfree + bavail) || 0;
  const ofInodes = (files - ffree) / files || 0;
  const percent = Math.ceil(100 * Math.max(ofBytes, ofInodes));
  if (percent < (before ? FULL.until : FULL.from)) return undefined;
  if (before && Math.abs(percent - before.percent) < FULL.step) return before;
  return { path, percent, inodes: ofInodes > ofBytes, since: before?.since ?? now };
}

async function openNearest(path: string, flags: number): Promise<FileHandle> {
  const directory = await open(path, flags | constants.O_DIRECTORY).catch(
    unless("ENOENT", "ENOTDIR", "EACCES"),
  );
  return directory ?? (await openNearest(dirname(path), flags));
}

/** blkid reads the device itself, so this needs no udev. */
function uuidOf({ source }: MountEntry): Promise<string> {
  if (!source.startsWith("/dev/")) return Promise.resolve("");
  const options = { timeout: BLKID_TIMEOUT_MS, env: { PATH: `${process.env.PATH}:/usr/sbin:/sbin` } };
  return new Promise((resolve) => {
    execFile("blkid", ["-p", "-o", "value", "-s", "UUID", source], options, (error, uuid) =>
      resolve(error ? "" : uuid.trim()),
    );
  });
}
