import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { program } from "../clients/cli.ts";

const CACHE = "/var/cache/creel-test";
const SUITE = "bookworm";
/** Folders that tests do not need; without them the archive is a third smaller. */
const UNNEEDED = ["doc", "man", "locale", "info"].map((name) => `"$1"/usr/share/${name}/*`);

/**
 * A root file system with Debian's essential packages, including bash, made by mmdebstrap. The archive is cached, so
 * that a machine downloads the packages once.
 */
export function debianArchive(): string {
  const archive = join(CACHE, `${SUITE}-essential.tar`);
  if (existsSync(archive)) return archive;
  mkdirSync(CACHE, { recursive: true });
  const temporary = join(CACHE, `${process.pid}.tar`);
  const options = ["--quiet", "--variant=essential", "--aptopt=Acquire::Languages none"];
  const smaller = ["--dpkgopt=force-unsafe-io", `--customize-hook=rm -rf ${UNNEEDED.join(" ")}`];
  const { code, stderr } = program("mmdebstrap", [...options, ...smaller, SUITE, temporary]);
  if (code !== 0) {
    rmSync(temporary, { force: true });
    throw new Error(`mmdebstrap: ${stderr}`);
  }
  renameSync(temporary, archive);
  return archive;
}
