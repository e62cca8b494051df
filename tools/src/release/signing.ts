import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  CHECKSUMS,
  type Publisher,
  SIGNATURE,
  SIGNATURE_NAMESPACE,
} from "../../../shared/src/release/release.ts";
import { root } from "../root.ts";

/** ssh-keygen asks for a passphrase on the terminal. */
const sshKeygen = (...args: string[]): string =>
  execFileSync("ssh-keygen", args, { encoding: "utf8", stdio: ["inherit", "pipe", "pipe"] });

/** The public key of a file, without its comment. A public key file refers to a key in ssh-agent. */
export function publicKeyOf(file: string): string {
  const text = readFileSync(file, "utf8");
  const line = text.startsWith("-----") ? sshKeygen("-y", "-f", file) : text;
  const [key] = /^[\w@.-]+ AAAA[A-Za-z0-9+/=]+/.exec(line) ?? [];
  if (key === undefined)
    throw new Error(`${file} is not a key of OpenSSH: make one with ssh-keygen -t ed25519`);
  return key;
}

/** Writes the script that installs from this publisher. */
export function writeInstaller(dir: string, { url, key }: Publisher): void {
  const script = readFileSync(join(root, "deploy/install.sh"), "utf8")
    .replace("url=''", () => `url='${url}'`)
    .replace("key=''", () => `key='${key}'`);
  writeFileSync(join(dir, "install.sh"), script, { mode: 0o755 });
}

/** Lists the folder's files with their checksums, and signs the list. */
export function sign(dir: string, keyFile: string): void {
  for (const name of [CHECKSUMS, SIGNATURE]) rmSync(join(dir, name), { force: true });
  const line = (name: string): string =>
    `${createHash("sha256")
      .update(readFileSync(join(dir, name)))
      .digest("hex")}  ${name}\n`;
  writeFileSync(join(dir, CHECKSUMS), readdirSync(dir).sort().map(line).join(""));
  sshKeygen("-Y", "sign", "-f", keyFile, "-n", SIGNATURE_NAMESPACE, join(dir, CHECKSUMS));
}
