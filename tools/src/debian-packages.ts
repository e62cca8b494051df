import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeTreeSync } from "../../shared/src/remove-tree.ts";

const KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg";

function run(program: string, args: string[], cwd = "/"): string {
  try {
    return execFileSync(program, args, { cwd, encoding: "utf8", stdio: ["ignore", "pipe", "pipe"] });
  } catch (error) {
    const { stderr, message } = error as Error & { stderr?: string };
    throw new Error(`${program} ${args.at(-1)} failed: ${stderr?.trim() || message}`);
  }
}

/** The mirror from which this machine takes Debian's main archive. */
function mirror(): string {
  const format = ["--format", "$(RELEASE) $(REPO_URI)", "Created-By: Packages", "Component: main"];
  const lines = run("apt-get", ["indextargets", ...format])
    .trim()
    .split("\n");
  // Updates and security fixes have separate archives, such as bookworm-security.
  const main = lines.map((line) => line.split(" ")).find(([release]) => /^[a-z]+$/.test(release));
  if (main === undefined)
    throw new Error("apt has no mirror of Debian's main archive: add one to /etc/apt/sources.list.d");
  return main[1]!;
}

/**
 * Unpacks packages of a Debian release (`name` or `name=version`) into `dir`, unless it exists. The machine's own packages and
 * package lists stay as they are.
 */
export function unpackPackages(dir: string, release: string, packages: string[]): void {
  if (existsSync(dir)) return;
  mkdirSync(dirname(dir), { recursive: true });
  const work = mkdtempSync(`${dir}-`);
  try {
    const at = (name: string) => join(work, name);
    for (const folder of ["lists/partial", "cache/archives/partial", "packages", "root"])
      mkdirSync(at(folder), { recursive: true });
    const source = `deb [signed-by=${KEYRING} target=Packages] ${mirror()} ${release} main\n`;
    writeFileSync(at("sources.list"), source);
    const options = {
      "Dir::Etc::sourcelist": at("sources.list"),
      "Dir::Etc::sourceparts": "/dev/null",
      "Dir::State::lists": at("lists"),
      "Dir::State::status": "/dev/null",
      "Dir::Cache": at("cache"),
      // The folder is only accessible to this user.
      "APT::Sandbox::User": "root",
    };
    const aptOptions = Object.entries(options).flatMap(([name, value]) => ["-o", `${name}=${value}`]);
    run("apt-get", [...aptOptions, "update"]);
    run("apt-get", [...aptOptions, "download", ...packages], at("packages"));
    for (const file of readdirSync(at("packages")))
      run("dpkg", ["-x", join(at("packages"), file), at("root")]);
    // Another process may have finished first: its result is used.
    if (!existsSync(dir)) renameSync(at("root"), dir);
  } finally {
    removeTreeSync(work);
  }
}
