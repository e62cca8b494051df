import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { unpacked } from "../../../tools/src/servers.ts";
import { SshClient } from "../clients/ssh-client.ts";

/** As in tools/servers/sshd: OpenSSH 10 runs two helper programs, and bans an address after failed logins. */
function sshdOptions(): string {
  const [session, auth] = ["sshd-session", "sshd-auth"].map((name) => unpacked(`/usr/lib/openssh/${name}`));
  return existsSync(auth ?? "")
    ? `-o SshdSessionPath=${session} -o SshdAuthPath=${auth} -o PerSourcePenalties=no`
    : "";
}

/**
 * Gives each host of a lab an in-memory overlay of this machine's system directories, and a real sshd. The users
 * root, `admin` (sudo without a password), `careful` (sudo with one) and `guest` log in with one key.
 */
export class SshHosts extends SshClient {
  readonly #lab: Lab;

  constructor(lab: Lab) {
    super(join(lab.dir, "client"));
    this.#lab = lab;
    for (const { name, address } of lab.nodes) {
      this.configure(`Host ${name}\n  HostName ${address}`);
      this.prepare(name);
    }
  }

  /** Runs a script on a host as root, and returns its output. */
  sh(node: string, script: string): string {
    return this.#lab.sh(node, script);
  }

  /** Makes a host look like a machine with systemd on which this checkout is installed. */
  installCheckout(node: string): void {
    const socket = this.#lab.socket(node);
    this.sh(
      node,
      `mkdir -p /run/creel /run/checkout /run/systemd/system; ln -s ${socket} /run/creel/creel.sock
      mount --bind ${root} /run/checkout; ln -s /run/checkout/bin/creel /run/checkout/bin/creeld /usr/bin
      groupadd -f creel; chgrp creel ${socket}; chmod 660 ${socket}
      # apt has no mirror here
      rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*`,
    );
  }

  /** Kills the host's SSH sessions, to simulate a lost connection. */
  dropSessions(node: string): void {
    this.sh(
      node,
      "for s in $(pgrep -P $(cat /run/sshd.pid)); do kill -9 $(pgrep -P $s '^sshd') $s || true; done",
    );
  }

  /** Sets up the host's overlays, users and sshd. Call it again after the host restarts. */
  prepare(node: string): void {
    const own = join(this.#lab.dir, node, "system");
    this.sh(
      node,
      `mkdir -p ${own}; mount -t tmpfs tmpfs ${own}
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
      id sshd >/dev/null 2>&1 || useradd --system --no-user-group sshd
      ${unpacked("/usr/sbin/sshd")} -f /dev/null -h ${this.dir}/host-key -o AuthorizedKeysFile=/etc/ssh/lab-keys \\
        -o PasswordAuthentication=no -o KbdInteractiveAuthentication=no ${sshdOptions()} -E /run/sshd.log
      until [ -s /run/sshd.pid ]; do sleep 0.05; done`,
    );
  }
}
