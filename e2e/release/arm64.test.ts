import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { unpackPackages } from "../../tools/src/debian-packages.ts";
import { buildImage } from "../../tools/src/image.ts";
import { packDebian } from "../../tools/src/package/debian.ts";
import { ARCHITECTURES, type NativeBuild } from "../../tools/src/package/native-build.ts";
import { writeTree } from "../../tools/src/package/tree.ts";
import { buildIn, crossCompile, missingFor } from "../../tools/src/release/builds.ts";
import { CACHE } from "../src/conformance/go.ts";
import { must } from "../vm/must.ts";

const BOOT_MS = 3_000_000;
const LIBRARIES = ["busybox-static", "libc6", "libgcc-s1", "libstdc++6", "libatomic1"];
/** amd64 is a control: if it fails too, the architecture is not the cause. */
const MACHINES = {
  arm64: { options: ["-machine", "virt", "-cpu", "cortex-a72"], console: "ttyAMA0" },
  amd64: { options: ["-machine", "q35", "-cpu", "Westmere"], console: "ttyS0" },
};

function programs(): string {
  if (process.env.CREEL_TEST_NATIVE) return process.env.CREEL_TEST_NATIVE;
  const command = missingFor("arm64");
  assert.equal(command, undefined, `this machine cannot compile for arm64: run ${command}`);
  return crossCompile("arm64", "release");
}

/** Writes `kernel`, and `initrd` with Debian's libraries and modules, Creel's package, and an image. */
async function writeBootFiles(dir: string, build: NativeBuild): Promise<void> {
  const { architecture } = build;
  const [debian, system] = [join(CACHE, `debian-bookworm-boot-${architecture}`), join(dir, "system")];
  const kernel = `?reverse-depends(?exact-name(linux-image-cloud-${architecture}))`;
  unpackPackages(debian, "bookworm", [...LIBRARIES, kernel], { architecture });
  must("cp", "--archive", debian, system);
  writeTree(join(dir, "tree"), build);
  must("dpkg", "-x", packDebian(join(dir, "tree"), dir, 0), system);
  const [release = ""] = readdirSync(join(system, "lib/modules"));
  must("busybox", "depmod", "-b", system, release);
  renameSync(join(system, `boot/vmlinuz-${release}`), join(dir, "kernel"));
  for (const name of ["dev", "mnt", "proc", "root", "run", "sbin", "sys", "tmp", "var/lib"])
    mkdirSync(join(system, name), { recursive: true });
  writeFileSync(join(system, "init"), readFileSync(join(import.meta.dirname, "arm64-init.sh")), {
    mode: 0o755,
  });
  writeFileSync(join(system, "etc/passwd"), "root:x:0:0::/root:/bin/sh\n");
  writeFileSync(join(system, "etc/group"), "root:x:0:\n");
  const files = [{ path: "whoami", content: readFileSync(join(build.programs, "whoami")), mode: 0o755 }];
  const image = await buildImage({ tag: "whoami:latest", architecture, files, entrypoint: ["/whoami"] });
  writeFileSync(join(system, "whoami.tar"), image);
  must("sh", "-ec", 'cd "$0"; find . | busybox cpio -o -H newc > ../initrd', system);
}

describe("the package for arm64, in an emulated machine", function () {
  // Includes the time to compile.
  this.timeout(3 * BOOT_MS);
  let dir: string;
  before(() => {
    dir = mkdtempSync(join(tmpdir(), "ce-arm64-"));
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("runs a container under seccomp, makes a cluster, and scales a service that answers on its port", async () => {
    const build = buildIn(programs());
    await writeBootFiles(dir, build);
    const { machine } = ARCHITECTURES[build.architecture];
    const { options, console } = MACHINES[build.architecture];
    const args = [
      ...["-nodefaults", "-no-reboot", "-display", "none", "-accel", "tcg", "-m", "3G", ...options],
      ...["-kernel", "kernel", "-initrd", "initrd", "-append", `console=${console} quiet panic=-1`],
      ...["-serial", "file:console"],
    ];
    const { error, stderr } = spawnSync(`qemu-system-${machine}`, args, { cwd: dir, timeout: BOOT_MS });
    const output = readFileSync(join(dir, "console"), { encoding: "utf8", flag: "a+" });
    assert.deepEqual(
      output.match(/(?<=^result: ).*/gm),
      [machine, "Seccomp:\t2", "1-replica 2-replica 3-replica"],
      `${error?.message ?? stderr}\n${output.slice(-8000)}`,
    );
  });
});
