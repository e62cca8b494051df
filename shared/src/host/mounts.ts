import { readFileSync } from "node:fs";

/** A line of /proc/self/mountinfo. */
export interface MountEntry {
  id: string;
  mountPoint: string;
  type: string;
  source: string;
}

const unescaped = (text: string): string =>
  text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));

/** All mounts that this process sees. */
export function readMounts(): MountEntry[] {
  const lines = readFileSync("/proc/self/mountinfo", "utf8").trimEnd().split("\n");
  return lines.map((line) => {
    const [id = "", , , , mountPoint = "", ...rest] = line.split(" ");
    const [type = "", source = ""] = rest.slice(rest.indexOf("-") + 1);
    return { id, mountPoint: unescaped(mountPoint), type, source: unescaped(source) };
  });
}
