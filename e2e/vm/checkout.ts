import { execFileSync } from "node:child_process";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { unpackPackages } from "../../tools/src/debian-packages.ts";
import { whoamiImage } from "../../tools/src/image.ts";
import { packDebian } from "../../tools/src/package/debian.ts";
import { writeTree } from "../../tools/src/package/tree.ts";
import { root } from "../../tools/src/root.ts";
import { program } from "../src/clients/cli.ts";
import { validationSuite } from "../src/conformance/validation.ts";
import { programsImage } from "../src/database/programs.ts";
import { busyboxImage } from "../src/images/images.ts";
import { bootOrderChecks } from "./guest/boot-order.ts";
import { suiteOf } from "./guest/checks.ts";
import { storageSuiteCheck } from "./guest/devicemapper.ts";
import { liveLimitChecks } from "./guest/live-limits.ts";
import { powerChecks } from "./guest/power.ts";
import { contains, type Selection } from "./guest/suite.ts";
import { TESTS, validationChecks } from "./guest/validation.ts";
import { must } from "./must.ts";

const BUNDLE = join(root, "build/creeld");
const SOURCES = ["shared", "node-raft-server", "manager", "worker", "api", "daemon"];

/** Throws if the bundle is older than the sources. */
function checkBundle(): void {
  const sources = SOURCES.map((folder) => join(root, folder, "src"));
  const { stdout, stderr } = program("find", [
    ...sources,
    "-newer",
    join(BUNDLE, "main.mjs"),
    "-print",
    "-quit",
  ]);
  if (stdout + stderr)
    throw new Error(`creeld is not built: run \`npm run build\` first (${stdout}${stderr})`);
}

function copyProgram(from: string, to: string): void {
  mkdirSync(dirname(to), { recursive: true });
  must("strip", "--strip-debug", "-o", to, from);
}

/** Creates a disk with the Debian package of this build, the host's docker client, images, the checks and Node. */
export async function checkoutDisk(disk: string, selection: Selection): Promise<void> {
  const tree = `${disk}.tree`;
  try {
    checkBundle();
    for (const path of ["e2e/vm", "e2e/src/trees", "package.json"])
      cpSync(join(root, path), join(tree, path), { recursive: true });
    mkdirSync(join(tree, "guest"));
    writeTree(`${disk}.package`);
    // Not compressed, since the machine is emulated.
    renameSync(packDebian(`${disk}.package`, join(tree, "guest"), 0), join(tree, "guest/creel.deb"));
    copyAsArm64(join(tree, "guest/creel.deb"), join(tree, "guest/creel-arm64.deb"));
    writeFileSync(join(tree, "guest/selection.json"), JSON.stringify(selection));
    copyProgram(join(root, "node_modules/.bin/node"), join(tree, "node_modules/.bin/node"));
    cpSync(realpathSync(which("docker")), join(tree, "guest/docker"));
    writeFileSync(join(tree, "guest/whoami.tar"), await whoamiImage());
    writeFileSync(join(tree, "guest/busybox.tar"), await busyboxImage());
    if ([powerChecks, liveLimitChecks].some(({ name }) => contains(suiteOf("v2", selection), name))) {
      writeFileSync(join(tree, "guest/programs.tar"), await programsImage());
      cpSync(join(root, "e2e/stacks/ledger"), join(tree, "guest/ledger"), { recursive: true });
    }
    if (contains(suiteOf("v2", selection), bootOrderChecks.name))
      copyWireguard(join(tree, "guest/wireguard"));
    if (validationChecks.some(({ name }) => contains(suiteOf("v2", selection), name)))
      copySuite(join(tree, "guest/oci"));
    if (contains(suiteOf("v2", selection), storageSuiteCheck.name))
      copyProgram(storageSuite(), join(tree, "guest/storage-suite"));
    must("mke2fs", "-q", "-t", "ext4", "-O", "^has_journal", "-L", "creel-checkout", "-d", tree, disk, "2G");
  } finally {
    for (const path of [tree, `${disk}.package`]) rmSync(path, { recursive: true, force: true });
  }
}

/** Copies an uncompressed package, with another architecture in its control file. */
function copyAsArm64(from: string, to: string): void {
  const content = readFileSync(from);
  content.write("Architecture: arm64", content.indexOf("Architecture: amd64"));
  writeFileSync(to, content);
}

/** Copies wg-quick, and `ip` with the libraries that the root disk lacks. */
function copyWireguard(to: string): void {
  const cached = "/var/cache/creel-test/debian-bookworm-wireguard";
  unpackPackages(cached, "bookworm", [
    "wireguard-tools",
    "iproute2",
    "libbpf1",
    "libbsd0",
    "libelf1",
    "libmnl0",
  ]);
  cpSync(cached, to, { recursive: true, verbatimSymlinks: true });
}

/** Copies the part of the OCI validation suite that the guest runs. */
function copySuite(to: string): void {
  const suite = validationSuite(TESTS);
  for (const name of ["runtimetest", ...TESTS.map((name) => `tests/${name}`)])
    copyProgram(join(suite, name), join(to, name));
  cpSync(join(suite, "rootfs-amd64.tar.gz"), join(to, "rootfs-amd64.tar.gz"));
}

/** The program with the tests of the storage drivers, compiled as by `npm run test:long`. */
function storageSuite(): string {
  const compile = [
    "test",
    "--release",
    "--locked",
    "--workspace",
    "--test",
    "storage",
    "--no-run",
    "-q",
    "--message-format=json",
  ];
  const output = execFileSync("cargo", compile, {
    cwd: root,
    encoding: "utf8",
    maxBuffer: 1 << 26,
  });
  return /"executable":"([^"]+\/storage-\w+)"/.exec(output)![1]!;
}

function which(name: string): string {
  const path = (process.env.PATH ?? "").split(":").map((directory) => join(directory, name));
  const first = path.find(existsSync);
  if (first === undefined) throw new Error(`${name} is missing on this machine`);
  return first;
}
