import { cpSync } from "node:fs";
import { join } from "node:path";
import { unpacked } from "../../../tools/src/servers.ts";

/** Sets Debian's ufw up in a new folder, as its package would on a machine. Returns the command that runs it from there. */
export function setUpUfw(dir: string): string {
  const copy = (from: string, to: string = from): void =>
    cpSync(unpacked(from), join(dir, to), { recursive: true });
  for (const path of ["/etc/ufw", "/etc/default/ufw", "/lib/ufw", "/usr/share/ufw"]) copy(path);
  copy("/usr/share/ufw/iptables", "/etc/ufw");
  copy("/usr/share/ufw/ufw.conf", "/etc/ufw/ufw.conf");
  const modules = unpacked("/usr/lib/python3/dist-packages");
  return `PYTHONPATH=${modules} ${unpacked("/usr/sbin/ufw")} --rootdir=${dir} --datadir=${dir}`;
}
