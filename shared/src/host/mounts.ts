import { readFileSync } from "node:fs";

/** A line of /proc/self/mountinfo. */
export interface MountEntry {
  id: string;
  mountPoint: string;
  type: string;
  source: string;
  /** The ZFS dataset or btrfs subvolume. */
  subvolume: string | undefined;
}

const unescaped = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));

/** All mounts that this process sees. */
export function readMounts(mountinfo: string = readFileSync("/proc/self/mountinfo", "utf8")): MountEntry[] {
  const lines = mountinfo.trimEnd().split("\n");
  return lines.map((line) => {
    const [id = "", , , , mountPoint = "", ...rest] = line.split(" ");
    const [type = "", source = "", options = ""] = rest.slice(rest.indexOf("-") + 1);
    const subvolume = type === "zfs" ? source : /(?:^|,)subvol=([^,]*)/.exec(options)?.[1];
    return { id, mountPoint: unescaped(mountPoint), type, source: unescaped(source), subvolume };
  });
}
