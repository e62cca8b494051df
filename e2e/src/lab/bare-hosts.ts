import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import type { SshHosts } from "./ssh-hosts.ts";

/** What the host's init runs in place of creeld: the program of the installed unit, once that is started. */
const UNIT = String.raw`#!/bin/sh
until [ -e /run/creeld.started ]; do sleep 0.3; done
mkdir -p /run/creel
echo $$ > /run/creeld.pid
units="/etc/systemd/system/creeld.service /usr/lib/systemd/system/creeld.service"
exec $(sed -n 's/^ExecStart=\([^ ]*\).*/\1/p' $units 2>/dev/null | head -1) "$@" --host unix:///run/creel/creel.sock
`;

/** While /run/hold exists, starting creeld takes its time. */
const SYSTEMCTL = `#!/bin/sh
pid=$(cat /run/creeld.pid 2>/dev/null || echo 0)
start() {
  while [ -e /run/hold ]; do touch /run/held; sleep 0.1; done
  touch /run/creeld.started
  until [ -s /run/creeld.pid ]; do sleep 0.1; done
  # With systemd the socket is there from the start.
  started=$(cat /run/creeld.pid)
  while kill -0 $started 2>/dev/null && ! [ -S /run/creel/creel.sock ]; do sleep 0.1; done
}
case " $* " in
*" restart "*)
  rm -f /run/creeld.pid
  if [ $pid != 0 ]; then kill $pid; while kill -0 $pid 2>/dev/null; do sleep 0.1; done; fi
  start ;;
*" start "*creeld.service*) start ;;
*" MainPID "*) echo $pid ;;
*" NRestarts "*) echo 0 ;;
*" is-enabled "*) echo enabled ;;
*" is-failed "*) exit 1 ;;
esac
`;

/**
 * Makes the hosts of a lab machines without Creel, on which apt and dpkg install its packages. Hosts cannot run systemd, so a script
 * stands in for `systemctl`; e2e/release has the real one. The lab must have been made with the option `installation`.
 */
export function makeBare(lab: Lab, hosts: SshHosts): void {
  const dir = join(hosts.dir, "unit");
  mkdirSync(join(dir, "bin"), { recursive: true });
  writeFileSync(join(dir, "bin/creeld"), UNIT, { mode: 0o755 });
  writeFileSync(join(dir, "systemctl"), SYSTEMCTL, { mode: 0o755 });
  for (const { name } of lab.nodes) {
    lab.install(name, dir);
    hosts.sh(
      name,
      `kill -9 $(cat ${join(lab.dir, name, "creeld.pid")}) $(cat ${lab.execRoot(name)}/engine.pid)
      cp --remove-destination ${dir}/systemctl /usr/bin/systemctl
      mkdir -p /run/systemd/system
      # apt has no mirror here, may start services, and does not index man pages.
      rm -rf /etc/apt/sources.list /etc/apt/sources.list.d/* /var/lib/apt/lists/*
      rm -f /usr/sbin/policy-rc.d /var/lib/man-db/auto-update`,
    );
  }
}
