import { execFileSync, spawnSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { removeTreeSync } from "../../shared/src/host/remove-tree.ts";
import { lockFile } from "./lock-file.ts";
import { asRoot } from "./setup/sudo.mjs";

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

function run(program: string, args: string[], cwd = "/"): string {
  try {
    return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    throw new Error(`${program} ${args.at(-1)} failed: ${stderr?.trim() || message}`);
  }
}

const hasApt = (): boolean => !spawnSync("apt-get", ["--version"]).error;

/** Throws on a machine without apt, and says which packages to install in another way. */
function requireApt(packages: string[]): void {
  if (!hasApt()) throw new Error(`this machine has no apt: install what Debian calls ${packages.join(", ")}`);
}

/** apt takes seconds to name it. */
let mirror: string | undefined;

/** This machine's mirror of Debian's main archive. Throws if it cannot get packages from there, as on Ubuntu. */
export function debianMirror(): string {
  if (mirror !== undefined) return mirror;
  if (!hasApt()) throw new Error("this machine has no apt");
  if (!existsSync(KEYRING)) throw new Error(`this machine lacks Debian's keyring, ${KEYRING}`);
  const format = ["--format", "$(ORIGIN) $(RELEASE) $(REPO_URI)", "Created-By: Packages", "Component: main"];
  // Updates and security fixes have separate archives, such as bookworm-security.
  mirror = /^Debian [a-z]+ (\S+)$/m.exec(run("apt-get", ["indextargets", ...format]))?.[1];
  if (mirror === undefined) throw new Error("apt has no mirror of Debian's main archive");
  return mirror;
}

/**
 * Unpacks packages of a Debian release (`name` or `name=version`) into `dir`, unless it exists. The machine's own packages and
 * package lists stay as they are. They may be for another architecture. `libraries` adds the libraries that they depend on.
 */
export function unpackPackages(
  dir: string,
  release: string,
  packages: string[],
  { architecture, libraries }: { architecture?: string; libraries?: boolean } = {},
): void {
  if (existsSync(dir)) return;
  using _lock = lockFile(`${dir}.lock`);
  // Stages run side by side, and another may have unpacked them meanwhile.
  if (existsSync(dir)) return;
  const work = mkdtempSync(`${dir}-`);
  try {
    const at = (name: string) => join(work, name);
    for (const folder of ["lists/partial", "cache/archives/partial", "packages", "root"])
      mkdirSync(at(folder), { recursive: true });
    const source = `deb [signed-by=${KEYRING} target=Packages] ${debianMirror()} ${release} main\n`;
    writeFileSync(at("sources.list"), source);
    const options = {
      "Dir::Etc::sourcelist": at("sources.list"),
      "Dir::Etc::sourceparts": "/dev/null",
      "Dir::State::lists": at("lists"),
      "Dir::State::status": "/dev/null",
      "Dir::Cache": at("cache"),
      // The folder is only accessible to this user.
      "APT::Sandbox::User": "root",
      ...(architecture && { "APT::Architecture": architecture, "APT::Architectures": architecture }),
    };
    const aptOptions = Object.entries(options).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
    run("apt-get", [...aptOptions, "update"]);
    const plan = libraries
      ? run("apt-get", [...aptOptions, "--simulate", "--no-install-recommends", "install", ...packages])
      : "";
    const needed = plan.match(/(?<=^Inst )z?lib(?!\S*perl|systemd-shared)\S+/gm) ?? [];
    run("apt-get", [...aptOptions, "download", ...packages, ...needed], at("packages"));
    for (const file of readdirSync(at("packages")))
      run("dpkg", ["-x", join(at("packages"), file), at("root")]);
    renameSync(at("root"), dir);
  } finally {
    removeTreeSync(work);
  }
}

/** Runs `apt-get update`, ignoring sources that fail. */
export function updateLists(): void {
  if (!hasApt()) return;
  const [program, ...args] = asRoot(["apt-get", "update", "-q"]);
  spawnSync(program, args, { stdio: "inherit" });
}

/** The programs that maintainer scripts call to start or enable a service. */
const SERVICE_TOOLS = ["deb-systemd-helper", "deb-systemd-invoke", "invoke-rc.d", "update-rc.d", "systemctl"];

/**
 * Runs `apt-get install` or `satisfy` so that it starts and enables no service, and removes no package. It upgrades one only if a
 * package that is new on the machine depends on that.
 */
export function installQuietly(command: "install" | "satisfy", wanted: string[]): void {
  if (wanted.length === 0) return;
  requireApt(wanted);
  console.log(`apt-get ${command} ${wanted.join(" ")}`);
  const idle = mkdtempSync(join(tmpdir(), "creel-apt-"));
  try {
    for (const name of SERVICE_TOOLS) symlinkSync("/bin/true", join(idle, name));
    // apparmor's maintainer script runs this to decide whether to load its profiles into the kernel.
    symlinkSync("/bin/false", join(idle, "aa-status"));
    const options = [
      "-yq",
      "--no-install-recommends",
      "--no-remove",
      "--no-upgrade",
      "-oDPkg::Lock::Timeout=600",
      `-oDPkg::Path=${idle}:/usr/sbin:/usr/bin:/sbin:/bin`,
    ];
    const env = { DEBIAN_FRONTEND: "noninteractive", NEEDRESTART_SUSPEND: "1" };
    const [program, ...args] = asRoot(["apt-get", command, ...options, ...wanted], env);
    const { status, stderr } = spawnSync(program, args, {
      encoding: "utf8",
      stdio: ["inherit", "inherit", "pipe"],
    });
    if (status !== 0) throw new Error(`apt-get ${command} failed: ${stderr?.trim()}`);
  } finally {
    removeTreeSync(idle);
  }
}

/** The major version of PostgreSQL in this machine's release. */
export function currentPostgres(): string {
  requireApt(["postgresql"]);
  const version = /Depends: postgresql-(\d+)/.exec(run("apt-cache", ["depends", "postgresql"]))?.[1];
  if (version === undefined) throw new Error("apt does not know the package postgresql");
  return version;
}

/**
 * The libraries in packages' `Depends` fields, without version constraints. Within a release the installed version
 * is sufficient, and a newer libpq5 would make apt upgrade the machine's own PostgreSQL too.
 */
export function librariesIn(depends: string[]): string[] {
  const needs = depends.flatMap((field) =>
    field
      .trim()
      .replaceAll(/ \([^)]*\)/g, "")
      .split(", "),
  );
  // Only PostgreSQL's JIT compiler needs LLVM.
  return [...new Set(needs.filter((each) => /^lib(?!llvm)/.test(each)))];
}

/** Unpacks packages of this machine's release into `dir`, and installs the libraries that the machine lacks for them. Returns each package's list of files. */
export function unpackWithLibraries(dir: string, packages: string[]): Map<string, string> {
  requireApt(packages);
  mkdirSync(dirname(dir), { recursive: true });
  const work = mkdtempSync(`${dir}-`);
  try {
    run("apt-get", ["-oAPT::Sandbox::User=root", "download", ...packages], work);
    const files = readdirSync(work).map((name) => join(work, name));
    installQuietly(
      "satisfy",
      librariesIn(files.map((file) => run("dpkg-deb", ["--field", file, "Depends"]))),
    );
    return new Map(
      files.map((file) => [basename(file).replace(/_.*/, ""), run("dpkg-deb", ["--vextract", file, dir])]),
    );
  } finally {
    removeTreeSync(work);
  }
}
