import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";

/**
 * Writes a `systemctl` for a host of a lab to `dir`, with the commands stop, start and restart for creeld. The host's init
 * restarts creeld whenever it exits, so a stopped one gets an invalid configuration file until it is started.
 */
export function writeSystemctl(lab: Lab, node: string, configFile: string, dir: string): void {
  const invalid = join(dir, "invalid.json");
  writeFileSync(invalid, "{");
  const script = `#!/bin/bash
pidfile=${join(lab.dir, node, "creeld.pid")}
answers() { docker -H unix://${lab.socket(node)} version > /dev/null 2>&1; }
end() { pid=$(cat $pidfile) && kill $pid && while kill -0 $pid 2> /dev/null; do sleep 0.05; done; }
case "$*" in
  "stop creeld.socket creeld") mount --bind ${invalid} ${configFile} && end ;;
  "start creeld") umount ${configFile} && until answers; do sleep 0.05; done ;;
  "restart creeld") end && until answers; do sleep 0.05; done ;;
  *) echo "systemctl: $* is not supported here" >&2; exit 1 ;;
esac
`;
  writeFileSync(join(dir, "systemctl"), script, { mode: 0o755 });
}
