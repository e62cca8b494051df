import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { type Cli, cliWith, program } from "./cli.ts";

/**
 * Gives each host of a lab a system of its own, in memory over this machine's, and a real sshd. The users root, `admin` (sudo
 * without a password), `careful` (sudo with one) and `guest` log in with one key.
 */
export class SshHosts {
  readonly #lab: Lab;
  /** The client's files: key, known hosts, and the configurations of ssh and docker. */
  readonly dir: string;
  /** The environment in which `ssh` uses them. */
  readonly env: NodeJS.ProcessEnv;
  readonly creel: Cli;
  readonly docker: Cli;

  constructor(lab: Lab) {
    this.#lab = lab;
    const dir = join(lab.dir, "client");
    this.dir = dir;
    mkdirSync(join(dir, "bin"), { recursive: true });
    for (const name of ["key", "host-key", "other-key"])
      program("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(dir, name)]);
    const names = lab.nodes.map(({ name, address }) => `Host ${name}\n  HostName ${address}\n`);
    this.configure("", names.join(""));
    this.trust("host-key");
    // ssh takes its configuration from the home in /etc/passwd, whatever HOME is.
    const ssh = `#!/bin/sh\necho "$*" >> ${dir}/calls\nexec /usr/bin/ssh -F ${dir}/config "$@"\n`;
    writeFileSync(join(dir, "bin/ssh"), ssh, { mode: 0o755 });
    this.env = { PATH: `${dir}/bin:${process.env.PATH}`, DOCKER_CONFIG: join(dir, "docker") };
    this.creel = cliWith("creel", this.env);
    this.docker = cliWith("docker", this.env);
    for (const { name } of lab.nodes) this.#prepare(name);
  }

  /** Runs a script on a host as root, and returns its output. */
  sh(node: string, script: string): string {
    const { code, stdout, stderr } = this.#lab.exec(node, ["sh", "-ec", script]);
    assert.equal(code, 0, `${node}: ${script}: ${stdout}${stderr}`);
    return stdout.trim();
  }

  /** Adds entries to the configuration of ssh. */
  configure(first: string, hosts = readFileSync(join(this.dir, "config"), "utf8")): void {
    const all = `Host *\n  IdentityFile ${this.dir}/key\n  IdentityAgent none\n  UserKnownHostsFile ${this.dir}/known\n  BatchMode yes\n`;
    writeFileSync(join(this.dir, "config"), `${first}\n${hosts}${all}`);
  }

  /** Sets the key that the client expects of all hosts. They have `host-key`. */
  trust(key: "host-key" | "other-key" | undefined): void {
    const known = key && `10.213.* ${readFileSync(join(this.dir, `${key}.pub`), "utf8")}`;
    writeFileSync(join(this.dir, "known"), known ?? "");
  }

  /** The command lines of `ssh` since the last call. */
  calls(): string[] {
    const text = readFileSync(join(this.dir, "calls"), { encoding: "utf8", flag: "a+" });
    rmSync(join(this.dir, "calls"));
    return text.split(/^(?=-)/m).filter(Boolean);
  }

  /** Ends the host's SSH sessions, as a lost connection does. */
  dropSessions(node: string): void {
    this.sh(
      node,
      "for s in $(pgrep -P $(cat /run/sshd.pid)); do kill -9 $(pgrep -P $s '^sshd') $s || true; done",
    );
  }

  #prepare(node: string): void {
    const own = join(this.#lab.dir, node, "system");
    this.sh(
      node,
      `mkdir ${own}; mount -t tmpfs tmpfs ${own}
      for dir in etc usr var opt; do
        mkdir ${own}/$dir ${own}/$dir.work
        mount -t overlay overlay -o lowerdir=/$dir,upperdir=${own}/$dir,workdir=${own}/$dir.work /$dir
      done
      mount -t tmpfs -o mode=755 tmpfs /run
      mkdir /run/sshd /run/lock /run/home
      chmod 711 ${this.#lab.dir}
      rm -f /usr/bin/docker /usr/local/bin/docker
      for user in admin careful guest; do useradd --no-user-group --password '*' --home-dir /run/home $user; done
      # root gets an empty home, too
      sed -i -E '/^root:/ s,:[^:]*:[^:]*$,:/run/home:/bin/bash,' /etc/passwd
      echo '127.0.0.1 localhost ${node}' > /run/hosts; mount --bind /run/hosts /etc/hosts
      printf 'Defaults !fqdn\\nadmin ALL=(ALL) NOPASSWD: ALL\\ncareful ALL=(ALL) ALL\\n' > /etc/sudoers.d/lab
      install -m 644 ${this.dir}/key.pub /etc/ssh/lab-keys
      /usr/sbin/sshd -f /dev/null -h ${this.dir}/host-key -o AuthorizedKeysFile=/etc/ssh/lab-keys \\
        -o PasswordAuthentication=no -o KbdInteractiveAuthentication=no -E /run/sshd.log
      until [ -s /run/sshd.pid ]; do sleep 0.05; done`,
    );
  }
}
