import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { CACHE } from "../conformance/go.ts";
import { requireStatus, until } from "../wait.ts";

const PACKAGE = join(CACHE, "debian-bookworm-firewalld");
const SYSTEM_BUS = `<busconfig>
  <listen>unix:path=/run/dbus/system_bus_socket</listen>
  <policy context="default"><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy>
</busconfig>`;

/** Debian's firewalld with its default configuration on a lab's host, which gets a system bus of its own and `firewall-cmd`. */
export class Firewalld {
  readonly #lab: Lab;
  readonly #node: string;
  readonly #dir: string;
  #pid = "";

  constructor(lab: Lab, node: string) {
    this.#lab = lab;
    this.#node = node;
    this.#dir = join(lab.dir, node, "firewalld");
    unpackPackages(PACKAGE, "bookworm", ["firewalld"]);
    cpSync(join(PACKAGE, "etc/firewalld"), this.#dir, { recursive: true });
    writeFileSync(join(this.#dir, "bus.conf"), SYSTEM_BUS);
    mkdirSync("/run/dbus", { recursive: true });
    this.#run(`mount -t tmpfs tmpfs /run/dbus
      mount -t overlay overlay -o lowerdir=${PACKAGE}/usr/bin:/usr/sbin /usr/sbin
      dbus-daemon --fork --config-file ${this.#dir}/bus.conf`);
  }

  async start(): Promise<void> {
    const folders = `--default-config ${PACKAGE}/usr/lib/firewalld --system-config ${this.#dir}`;
    const command = `${PACKAGE}/usr/sbin/firewalld --nofork --nopid --log-target console ${folders}`;
    this.#pid = this.#run(`${command} >>${this.#dir}/log 2>&1 & echo $!`);
    await until("firewalld runs", async () => this.command("--state") === "running", 60_000);
  }

  async stop(): Promise<void> {
    this.#run(`kill ${this.#pid}`);
    await until("firewalld has ended", async () => this.#run(`test ! -e /proc/${this.#pid}`) === "");
  }

  /** The output of `firewall-cmd`. */
  command(words: string): string {
    return this.#run(`/usr/sbin/firewall-cmd ${words}`);
  }

  #run(script: string): string {
    const { code, stdout, stderr } = this.#lab.exec(this.#node, ["sh", "-ec", script]);
    requireStatus(code, 0, `${script}: ${stdout}${stderr}`);
    return stdout.trim();
  }
}
