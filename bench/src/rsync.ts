import { execFile, execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { find } from "./peers.ts";
import { dataOn, seconds } from "./volume.ts";

/** Starts sshd on each host; returns the remote shell for rsync. */
function startSshd(lab: Lab, dir: string): string {
  const key = join(dir, "key");
  execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", key]);
  mkdirSync("/run/sshd", { recursive: true });
  const options = [`AuthorizedKeysFile=${key}.pub`, "StrictModes=no", "PidFile=none"].flatMap((each) => [
    "-o",
    each,
  ]);
  for (const { name } of lab.nodes)
    lab.exec(name, [find("sshd") ?? "sshd", "-f", "/dev/null", "-h", key, ...options]);
  return `ssh -q -F /dev/null -i ${key} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`;
}

/** Copies the volume `data` over SSH into a folder of another host, and returns the seconds until it is on the disk. */
export function plainRsync(
  lab: Lab,
  dir: string,
): (from: string, to: string, copy: string) => Promise<number> {
  const shell = startSshd(lab, dir);
  return (from, to, copy) => {
    const script = `rsync -aHAX -e '${shell}' ${lab.node(from).address}:${dataOn(lab, from)}/ ${copy} && sync -f ${copy}`;
    const [program = "", ...args] = lab.command(to, ["sh", "-c", script]);
    return seconds(() => promisify(execFile)(program, args));
  };
}
