import { execFile, execFileSync, spawn } from "node:child_process";
import {
  closeSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { unifiedHierarchy } from "../cgroups.ts";
import { Lab, type LabOptions } from "../lab.ts";
import { isUp, type LabNode, startTimeOf } from "../state.ts";
import { debianPackage } from "./package.ts";
import { buildTree, type DebianRelease, type OptionalPackage } from "./tree.ts";

const DROPPED_CAPABILITIES = "-sys_time,-sys_module,-syslog,-audit_control,-audit_read";
const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/** The timeout of a boot, a shutdown or a command. Only meant to catch hangs. */
const DEADLINE_MS = 600_000;
/** Succeeds once users can log in. */
const HAS_BOOTED = `for unit in dbus ssh systemd-user-sessions; do systemctl is-active $unit; done
  ip route | grep ^default`;
/** Where the package to install is copied. */
const UPLOADED = "/var/tmp/lab.deb";
const INSTALL = `dpkg --install ${UPLOADED}; rm ${UPLOADED}`;

export interface ServersOptions extends Omit<LabOptions, "flags" | "owner"> {
  /** A list is assigned to the servers round-robin. */
  debian: DebianRelease | DebianRelease[];
  /** Installed on every server, before Creel. */
  packages?: OptionalPackage[];
  /** The public key with which all users log in, and the private key of every sshd. */
  keys: { user: string; host: string };
}

/**
 * A lab whose hosts are Debian servers: each boots its own file system, with systemd and sshd. They reach each other and this machine's
 * address on their network, but have no route out. Their cgroup v2 has no controllers.
 *
 * They have Creel only with the option `installation`, whose Debian package is then installed. The users are root, `admin` (sudo without a
 * password), `careful` (sudo with one) and `guest`.
 */
export class Servers extends Lab {
  readonly #trees = new Map<string, string>();

  static async start(options: ServersOptions): Promise<Servers> {
    return (await Servers.up(options)) as Servers;
  }

  override get nodes(): readonly LabNode[] {
    return super.nodes.map(({ name }) => this.node(name));
  }

  /** The node with the PID of its current systemd, since a server can reboot by itself. */
  override node(name: string): LabNode {
    const [node, file] = [super.node(name), join(this.dir, name, "pid")];
    try {
      const pid = Number(readFileSync(file, "utf8"));
      if (pid !== node.pid) Object.assign(node, { pid, startTime: startTimeOf(pid) ?? "" });
    } catch {
      // There is no such file while the server is off.
      node.pid = 0;
    }
    return node;
  }

  override execRoot(name: string): string {
    return join(this.execRoots, name, "creel");
  }

  /** The command runs as root, with the capabilities of the server's own processes. It fails until systemd has started. */
  override command(name: string, command: string[]): string[] {
    const { pid } = this.node(name);
    if (pid === 0) throw new Error(`${name} is off`);
    const scope = join(this.#cgroupPath(name), "system/init.scope/cgroup.procs");
    return [
      ...["sh", "-ec", 'echo $$ >"$0"; exec "$@"', scope],
      ...["nsenter", `--target=${pid}`, "--cgroup", "--ipc", "--mount", "--net", "--pid", "--uts"],
      ...["/usr/bin/env", "-i", `PATH=${PATH}`, "HOME=/root", "DEBIAN_FRONTEND=noninteractive"],
      ...["setpriv", "--bounding-set", DROPPED_CAPABILITIES, ...command],
    ];
  }

  override commandBeside(name: string, command: string[]): string[] {
    return ["nsenter", `--target=${this.node(name).pid}`, "--net", "--pid", ...command];
  }

  /** Like {@link sh}, without blocking this process. */
  run(name: string, script: string): Promise<string> {
    return new Promise((resolve, reject) => {
      const [program, ...args] = this.command(name, ["sh", "-ec", script]);
      execFile(program!, args, { timeout: DEADLINE_MS, maxBuffer: 64 << 20 }, (error, stdout, stderr) => {
        if (error) reject(new Error(`${name}: ${script}: exit code ${error.code}: ${stdout}${stderr}`));
        else resolve(stdout.trim());
      }).stdin?.end();
    });
  }

  /** The local path of a file on a running server. Absolute symbolic links in the path resolve outside the server. */
  path(name: string, path: string): string {
    return join(`/proc/${this.node(name).pid}/root`, path);
  }

  /** Installs Creel, or upgrades it, with the Debian package of a built checkout. */
  override install(name: string, installation: string): void {
    copyFileSync(debianPackage(installation), this.path(name, UPLOADED));
    this.sh(name, INSTALL);
  }

  /** Like {@link install}, from a package file and without blocking this process. Resolves with dpkg's output. */
  installPackage(name: string, file: string): Promise<string> {
    copyFileSync(file, this.path(name, UPLOADED));
    return this.run(name, `exec 2>&1; ${INSTALL}`);
  }

  /** Installs packages of Debian, which enable and start their services as usual. */
  async addPackages(name: string, packages: OptionalPackage[]): Promise<void> {
    for (const each of packages)
      await this.run(name, `apt-get install -qy --no-install-recommends /srv/packages/${each}/*.deb`);
  }

  /** Starts a server that is off, and resolves when it has booted. That may be before creeld answers. */
  override async powerOn(name: string): Promise<void> {
    await this.kill(name);
    const { address, port } = this.node(name);
    const log = openSync(join(this.dir, name, "boot.log"), "a");
    const bytes = address.split(".").map((byte) => Number(byte).toString(16).padStart(2, "0"));
    const env = {
      PATH: process.env.PATH,
      TREE: this.#trees.get(name),
      SERVER: join(this.dir, name),
      RUN: join(this.execRoots, name),
      CGROUP: this.#cgroupPath(name),
      NETWORK: `/proc/${this.network}/ns/net`,
      BRIDGE: this.bridge,
      PORT: port,
      MAC: `02:00:${bytes.join(":")}`,
      DROPPED_CAPABILITIES,
    };
    const script = join(import.meta.dirname, "boot.sh");
    const power = spawn(script, { env, cwd: "/", detached: true, stdio: ["ignore", log, log] });
    power.unref();
    closeSync(log);
    await this.#waitUntil(name, "booted", async () => {
      if (power.exitCode !== null) throw new Error(`${name} cannot boot: ${this.#bootLog(name)}`);
      return this.#hasBooted(name);
    });
  }

  /** Shuts a server down gracefully. {@link kill} cuts its power. */
  async powerOff(name: string): Promise<void> {
    await this.#shutDown(name, "poweroff");
    await this.kill(name);
  }

  /** Reboots a server gracefully, and resolves when it has booted. */
  async reboot(name: string): Promise<void> {
    await this.#shutDown(name, "reboot");
    await this.booted(name);
  }

  /** Resolves when users can log in. */
  booted(name: string): Promise<void> {
    return this.#waitUntil(name, "booted", () => this.#hasBooted(name));
  }

  override async kill(name: string): Promise<void> {
    await super.kill(name);
    rmSync(join(this.dir, name, "pid"), { force: true });
  }

  protected override logTail(name: string): string {
    if (!isUp(this.node(name))) return this.#bootLog(name);
    return this.exec(name, ["journalctl", "--no-pager", "--lines=20", "--unit=creel*"]).stdout;
  }

  protected override async startHosts(options: ServersOptions): Promise<void> {
    const trees = [options.debian].flat().map(buildTree);
    const file = options.installation && debianPackage(options.installation);
    // The bridge is the gateway and name server. It has no route and runs no DNS server, so requests fail
    // immediately.
    const gateway = this.nodes[0]!.address.replace(/\d+$/, "254");
    const router = `ip link set lo up; ip address add ${gateway}/24 dev ${this.bridge}
      echo 1 >/proc/sys/net/ipv4/ip_forward; echo 0 >/proc/sys/net/ipv4/icmp_ratemask`;
    execFileSync("nsenter", [`--target=${this.network}`, "--net", "sh", "-ec", router]);
    const started = this.nodes.map(async (node, i) => {
      this.#create(node, trees[i % trees.length]!, gateway, options);
      await this.powerOn(node.name);
      await this.addPackages(node.name, options.packages ?? []);
      if (!file) return;
      await this.installPackage(node.name, file);
      await this.ready(node.name);
    });
    // Wait for all, so that none is still starting when a failure removes the lab.
    await Promise.allSettled(started);
    await Promise.all(started);
  }

  #create({ name, address }: LabNode, tree: string, gateway: string, options: ServersOptions): void {
    const { keys, diskMegabytes, fileSystem } = options;
    const home = join(this.dir, name);
    this.#trees.set(name, tree);
    mkdirSync(join(home, "root"), { recursive: true });
    execFileSync("cp", ["--archive", join(tree, "var"), home]);
    const write = (path: string, text: string, mode = 0o644): void => {
      mkdirSync(dirname(join(home, "changes", path)), { recursive: true });
      writeFileSync(join(home, "changes", path), text, { mode });
    };
    write("etc/hostname", `${name}\n`);
    write("etc/hosts", `127.0.0.1 localhost ${name}\n`);
    write("etc/resolv.conf", `nameserver ${gateway}\n`);
    write(
      "etc/systemd/network/eth0.network",
      `[Match]\nName=eth0\n[Network]\nAddress=${address}/24\nGateway=${gateway}\nLinkLocalAddressing=no\n`,
    );
    write("etc/ssh/lab-keys", keys.user);
    write("etc/ssh/lab-host-key", keys.host, 0o600);
    // Provide the same paths as in any other lab.
    if (diskMegabytes) this.disk(name).format(diskMegabytes, fileSystem).mount();
    else symlinkSync("var/lib/creel", join(home, "data"));
    symlinkSync(this.execRoot(name), join(home, "run"));
    for (const file of ["creel.sock", "creeld.pid"]) symlinkSync(join("run", file), join(home, file));
  }

  #cgroupPath(name: string): string {
    const mount = unifiedHierarchy();
    if (mount === undefined) throw new Error("servers need cgroup v2, which this machine has not mounted");
    return join(mount, this.cgroup, name);
  }

  async #shutDown(name: string, verb: "poweroff" | "reboot"): Promise<void> {
    const init = { ...this.node(name) };
    if (!isUp(init)) throw new Error(`${name} is off`);
    // systemd's signals for poweroff and reboot, SIGRTMIN+4 and +5. The shutdown could kill a systemctl before it
    // reports success.
    process.kill(init.pid, verb === "poweroff" ? 38 : 39);
    await this.#waitUntil(name, "shut down", async () => !isUp(init));
  }

  #hasBooted(name: string): Promise<boolean> {
    return this.run(name, HAS_BOOTED).then(
      () => true,
      () => false,
    );
  }

  #bootLog(name: string): string {
    const file = join(this.dir, name, "boot.log");
    return existsSync(file) ? readFileSync(file, "utf8").slice(-2000) : "(no log)";
  }

  async #waitUntil(name: string, what: string, condition: () => Promise<boolean>): Promise<void> {
    for (const end = performance.now() + DEADLINE_MS; !(await condition()); await delay(250))
      if (performance.now() > end)
        throw new Error(`${name} has not ${what} within ${DEADLINE_MS / 1000} s: ${this.logTail(name)}`);
  }
}
