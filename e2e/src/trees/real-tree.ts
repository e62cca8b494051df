import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { debianArchive } from "../images/debian.ts";
import { PYTHON } from "../images/python.ts";
import { run, unpackWithGnuTar } from "./trees.ts";

/** Debian's root file system with a Python environment and this checkout's node_modules, without its larger files. */
export function createRealTree(dir: string): void {
  mkdirSync(join(dir, "usr/src/app"), { recursive: true });
  unpackWithGnuTar(debianArchive(), dir);
  run("rsync", "-aH", "--max-size=16K", join(root, "node_modules"), join(dir, "usr/src/app"));
  run(PYTHON, "-m", "venv", join(dir, "opt/venv"));
}
