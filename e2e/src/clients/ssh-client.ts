import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cli, cliWith, program } from "./cli.ts";

/** A user's computer: keys, known hosts, and configurations of ssh and docker in a folder of their own. */
export class SshClient {
  readonly dir: string;
  /** The environment in which `ssh` uses them. */
  readonly env: NodeJS.ProcessEnv;
  readonly creel: Cli;
  readonly docker: Cli;

  /** Generates the user's `key`, and the `host-key` for all machines. */
  constructor(dir: string) {
    this.dir = dir;
    mkdirSync(join(dir, "bin"), { recursive: true });
    for (const name of ["key", "host-key", "other-key"])
      program("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(dir, name)]);
    const all = [
      `IdentityFile ${dir}/key`,
      "IdentityAgent none",
      `UserKnownHostsFile ${dir}/known`,
      "BatchMode yes",
    ];
    writeFileSync(join(dir, "config"), `Host *\n${all.map((line) => `  ${line}\n`).join("")}`);
    this.trust("host-key");
    // ssh takes its configuration from the home in /etc/passwd, whatever HOME is.
    const ssh = `#!/bin/sh\necho "$*" >> ${dir}/calls\nexec /usr/bin/ssh -F ${dir}/config "$@"\n`;
    writeFileSync(join(dir, "bin/ssh"), ssh, { mode: 0o755 });
    this.env = { PATH: `${dir}/bin:${process.env.PATH}`, DOCKER_CONFIG: join(dir, "docker") };
    this.creel = cliWith("creel", this.env);
    this.docker = cliWith("docker", this.env);
  }

  /** Adds an entry to the configuration of ssh. */
  configure(entry: string): void {
    const file = join(this.dir, "config");
    writeFileSync(file, `${entry}\n${readFileSync(file, "utf8")}`);
  }

  /** Sets the host key that the client expects from all machines. */
  trust(key: "host-key" | "other-key" | undefined): void {
    const known = key && `10.* ${readFileSync(join(this.dir, `${key}.pub`), "utf8")}`;
    writeFileSync(join(this.dir, "known"), known ?? "");
  }

  /** The command lines of `ssh` since the last call. */
  calls(): string[] {
    const text = readFileSync(join(this.dir, "calls"), { encoding: "utf8", flag: "a+" });
    rmSync(join(this.dir, "calls"));
    return text.split(/^(?=-)/m).filter(Boolean);
  }
}
