import { execFile } from "node:child_process";
import { lookup } from "node:dns/promises";
import { promisify } from "node:util";
import { type SshTarget, targetArguments } from "./target.ts";

/** The IPv4 address that ssh connects to, if it resolves locally. With `direct`, undefined for a machine behind a jump host. */
export async function sshAddress(target: SshTarget, { direct = false } = {}): Promise<string | undefined> {
  try {
    const { stdout } = await promisify(execFile)("ssh", ["-G", ...targetArguments(target)], {
      timeout: 10_000,
    });
    const [, host] = /^hostname (\S+)/m.exec(stdout) ?? [];
    if (!host || (direct && /^proxy(command|jump) /m.test(stdout))) return undefined;
    return (await lookup(host, 4)).address;
  } catch {
    // a name that only a jump host resolves has no address here
    return undefined;
  }
}
