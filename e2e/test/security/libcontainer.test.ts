import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { ImageFile } from "../../../tools/src/image.ts";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";

describe("a container that libcontainer creates", () => {
  const fixture = useSharedEngine();
  let cli: Cli;
  let dir: string;
  /** A directory of the host that no container mounts. */
  let outside: string;

  /** The native runtime delegates a container with a shared mount to libcontainer. */
  const run = (...args: string[]) =>
    cli.run(["run", "--rm", "--network=none", "-v", `${join(dir, "shared")}:/shared:rshared`, ...args]);
  const load = async (tag: string, files: ImageFile[] = []) =>
    fixture.lab.rest("node1").post("/images/load", await busyboxImage(tag, files));

  /** Makes a directory with these symbolic links. */
  function folder(name: string, links: Record<string, string> = {}): string {
    const path = join(dir, name);
    mkdirSync(path);
    for (const [link, target] of Object.entries(links)) symlinkSync(target, join(path, link));
    return path;
  }

  async function assertRejected(expected: RegExp, ...args: string[]): Promise<void> {
    const { code, stderr } = await run(...args, "true");
    assert.deepEqual(readdirSync(outside), ["ptmx"]);
    assert.equal(readFileSync(join(outside, "ptmx"), "utf8"), "of the host");
    assert.match(stderr, expected);
    assert.notEqual(code, 0);
  }

  before(async () => {
    cli = docker(fixture.lab);
    await load("plain:latest");
  });
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "ce-libcontainer-"));
    folder("shared");
    outside = folder("outside");
    writeFileSync(join(outside, "ptmx"), "of the host");
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  it("follows a volume's link to a mount point in the container", async () => {
    const [outer, inner] = [folder("outer", { link: "/root" }), folder("inner")];
    writeFileSync(join(inner, "file"), "inner");
    const mounts = ["-v", `${outer}:/outer`, "-v", `${inner}:/outer/link`];
    // The native runtime makes /dev/core.
    const script = "cat /root/file; test ! -L /dev/core";
    const { code, stdout, stderr } = await run(...mounts, "plain", "sh", "-c", script);
    assert.deepEqual([code, stdout], [0, "inner"], stderr);
  });

  it("does not change the host's directory that the image's /dev links to (CVE-2026-41579)", async () => {
    // The link's target exists in the image too, so that /dev can be mounted.
    const names = outside.split("/").slice(1);
    const parents = names.map((_, i) => ({ path: `${names.slice(0, i + 1).join("/")}/` }));
    await load("linked-dev:latest", [...parents, { path: "dev", link: outside }]);
    await assertRejected(/\/dev is a symbolic link/, "linked-dev");
  });

  it("gets no other root, with another /dev, through a link in a volume", async () => {
    const [outer, inner] = [folder("outer", { link: "/" }), folder("inner", { dev: outside })];
    const mounts = ["-v", `${outer}:/outer`, "-v", `${inner}:/outer/link`];
    await assertRejected(/\/outer\/link leads to the container's root directory/, ...mounts, "plain");
  });

  it("gets no mount inside /proc through a link in a volume (CVE-2019-19921)", async () => {
    const mounts = [
      "-v",
      `${folder("outer", { link: "/proc/sys" })}:/outer`,
      "-v",
      `${folder("inner")}:/outer/link`,
    ];
    await assertRejected(/cannot be mounted because it is inside \/proc/, ...mounts, "plain");
  });

  it("does not change a directory of the host that is mounted at /dev", async () => {
    await assertRejected(/\/dev cannot be a bind mount or volume/, "-v", `${outside}:/dev`, "plain");
  });

  it("finds no command through a file descriptor of the runtime, with run and exec (CVE-2024-21626)", async () => {
    // Through an open /proc, these lead back to the container's own /bin.
    const path = `PATH=${Array.from({ length: 64 }, (_, fd) => `/proc/self/fd/${fd}/self/root/bin`).join(":")}`;
    const started = await run("-d", "--name=sleeper", "plain", "sleep", "1000");
    assert.equal(started.code, 0, started.stderr);
    try {
      assert.equal(
        await cli.ok("exec", "-e", "PATH=/proc/self/root/bin", "sleeper", "echo", "found"),
        "found",
      );
      const results = [
        await run("-e", path, "plain", "true"),
        await cli.run(["exec", "-e", path, "sleeper", "true"]),
      ];
      for (const { stdout, stderr } of results) assert.match(stdout + stderr, /executable file not found/);
    } finally {
      await cli.ok("rm", "-f", "sleeper");
    }
  });
});
