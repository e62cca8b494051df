// A minimal Debian with only the README's prerequisites, and a user whose sudo asks for a password.
import { type ChildProcessWithoutNullStreams, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, mkdtempSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { root } from "../../tools/src/root.ts";
import { NPM_VERSIONS, npmDirectory } from "./npm-versions.ts";

const PACKAGES = "git,gcc,libc6-dev,ca-certificates,sudo";
const HOME = "/home/dev";
const PASSWORD = "sample-password";
const PROMPT = "[sudo] password for dev:";
const CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt";
const RUSTUP_PROXIES = ["cargo", "rustc", "rustdoc", "rustfmt", "cargo-fmt", "cargo-clippy", "clippy-driver"];

/** Process 1. With chroot instead of pivot_root, entering a lab's mount namespace would lead back to this machine's files. */
const BOOT = `mount --bind "$0" "$0"; cd "$0"
  mount --bind -o ro "$1" ".$2"
  mount -t proc proc proc; mount --rbind /sys sys; mount --rbind /dev dev
  mount -t tmpfs tmpfs dev/shm; mount -t tmpfs -o mode=755 tmpfs run
  pivot_root . mnt; umount --lazy /mnt
  echo ready; sleep infinity & wait`;

const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { encoding: "utf8" }).trim();

/** A command in the user's terminal. The user types the password once, and then walks away. */
export class Terminal {
  readonly exitCode: Promise<number | null>;
  readonly #child: ChildProcessWithoutNullStreams;
  #raw = "";

  constructor(child: ChildProcessWithoutNullStreams) {
    this.#child = child;
    let isAnswered = false;
    for (const stream of [child.stdout, child.stderr])
      stream.setEncoding("utf8").on("data", (text: string) => {
        this.#raw += text;
        if (process.env.CREEL_TEST_VERBOSE) process.stderr.write(text);
        if (isAnswered || !this.#raw.includes(PROMPT)) return;
        isAnswered = true;
        child.stdin.write(`${PASSWORD}\n`);
      });
    this.exitCode = once(child, "close").then(([code]) => code);
  }

  /** What remains on the screen: a carriage return overwrites its line. */
  get output(): string {
    const lines = stripVTControlCharacters(this.#raw).split(/\r*\n/);
    return lines.map((line) => line.split("\r").at(-1)).join("\n");
  }

  pressCtrlC(): void {
    this.#child.stdin.write("\x03");
  }
}

/** It shares this machine's network and certificate authorities, to reach the same package registries. */
export class FreshMachine {
  readonly dir: string = mkdtempSync(join(tmpdir(), "ce-fresh-"));
  readonly #files: string = join(this.dir, "root");
  #init: ChildProcessWithoutNullStreams | undefined;

  /** Installs and starts that Debian release. The user has a clone of this checkout's last commit. */
  async start(suite: string): Promise<void> {
    const quick = ["--quiet", "--dpkgopt=force-unsafe-io", "--aptopt=Acquire::Languages none"];
    run("mmdebstrap", ...quick, "--variant=minbase", `--include=${PACKAGES}`, suite, this.#files);
    cpSync("/etc/hosts", this.#at("/etc/hosts"));
    cpSync(CERTIFICATES, this.#at("/usr/local/share/ca-certificates/host.crt"));
    // Shorter than the build, so that setup has to keep the password valid.
    writeFileSync(
      this.#at("/etc/sudoers.d/short"),
      "Defaults timestamp_timeout=2, passwd_timeout=1, !fqdn\n",
    );
    this.#configure(
      `update-ca-certificates 2>&1; useradd -m -s /bin/bash -G sudo dev; echo dev:${PASSWORD} | chpasswd`,
    );
    this.#installNode();
    const toolchain = run("rustc", "--print", "sysroot");
    const mountPoint = this.#installRustup(basename(toolchain));
    run(
      "git",
      "-c",
      "safe.directory=*",
      "clone",
      "--quiet",
      "--no-hardlinks",
      // The checkout may borrow objects from a repository that the machine does not have.
      "--dissociate",
      root,
      this.#at(`${HOME}/creel`),
    );
    this.#configure(`chown -R dev: ${HOME}`);
    this.#init = spawn("unshare", [
      "--mount",
      "--pid",
      "--kill-child",
      "sh",
      "-ec",
      BOOT,
      this.#files,
      toolchain,
      mountPoint,
    ]);
    this.#init.stderr.pipe(process.stderr);
    await once(this.#init.stdout, "data", { signal: AbortSignal.timeout(60_000) });
  }

  /** Runs a shell command in the clone, in a new terminal. */
  open(command: string): Terminal {
    const namespaces = `/proc/${this.#init?.pid}/ns`;
    const proxies = Object.entries(process.env).filter(([name]) => /_proxy$/i.test(name));
    const env = {
      ...Object.fromEntries(proxies),
      HOME,
      PATH: `${HOME}/.cargo/bin:/usr/local/bin:/usr/bin:/bin`,
      SHELL: "/bin/bash",
      TERM: "xterm",
      NODE_EXTRA_CA_CERTS: CERTIFICATES,
      npm_config_update_notifier: "false",
    };
    const words = [
      ...[`--mount=${namespaces}/mnt`, `--pid=${namespaces}/pid_for_children`],
      ...["setpriv", "--reuid=dev", "--regid=dev", "--init-groups"],
      ...["script", "--quiet", "--return", "--command", `set -e; cd ~/creel; ${command}`, "/dev/null"],
    ];
    return new Terminal(spawn("nsenter", words, { env }));
  }

  /** The files in the user's home that belong to root. */
  filesOfRoot(): string {
    return run("find", this.#at(HOME), "-uid", "0", "-prune");
  }

  async remove(): Promise<void> {
    if (this.#init?.kill("SIGKILL")) await once(this.#init, "close");
    if (process.env.CREEL_KEEP === undefined) run("rm", "-r", "--one-file-system", this.dir);
    else console.log(`machine kept in ${this.dir}`);
  }

  #at(path: string): string {
    return join(this.#files, path);
  }

  #configure(script: string): void {
    run("chroot", this.#files, "env", "PATH=/usr/sbin:/usr/bin", "sh", "-ec", script);
  }

  /** The oldest Node and npm that the README allows. */
  #installNode(): void {
    run("cp", "-a", dirname(npmDirectory(NPM_VERSIONS[0]!)), this.#at("/opt/node_modules"));
    for (const name of ["node", "npm", "npx"])
      symlinkSync(`/opt/node_modules/.bin/${name}`, this.#at(`/usr/local/bin/${name}`));
  }

  /** As rustup installs itself for a user. Returns the directory for the toolchain. */
  #installRustup(toolchain: string): string {
    const bin = this.#at(`${HOME}/.cargo/bin`);
    cpSync(realpathSync(run("which", "rustup")), join(bin, "rustup"));
    for (const name of RUSTUP_PROXIES) symlinkSync("rustup", join(bin, name));
    const dir = `${HOME}/.rustup/toolchains/${toolchain}`;
    mkdirSync(this.#at(dir), { recursive: true });
    writeFileSync(
      this.#at(`${HOME}/.rustup/settings.toml`),
      `version = "12"\ndefault_toolchain = "${toolchain}"\n`,
    );
    return dir;
  }
}
