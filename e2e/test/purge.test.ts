import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";

describe("the purge of the Debian package", () => {
  /** Runs the package's script in a mount namespace with empty /var and /etc, and lists what is left of them. */
  function purge(prepare: string): { left: string[]; said: string } {
    const script = `
      mount -t tmpfs tmpfs /var; mount -t tmpfs tmpfs /etc; mount -t tmpfs tmpfs /run
      mkdir -p /run/bin /var/lib/creel/images /var/lib/creel-node /var/cache/creel /etc/creel /var/host
      printf '#!/bin/sh\\n' > /run/bin/deb-systemd-helper; chmod +x /run/bin/deb-systemd-helper
      touch /var/host/file /var/lib/creel/images/blob /var/lib/creel/.hidden /var/lib/creel-node/record /etc/creel/daemon.json
      ${prepare}
      PATH=/run/bin:$PATH sh -c "$0" postrm purge
      find /var /etc -type f | sort`;
    const args = [
      "--mount",
      "--propagation",
      "private",
      "sh",
      "-ec",
      script,
      // as text, because the checkout may be below /var
      readFileSync(join(root, "deploy/debian/postrm"), "utf8"),
    ];
    const { status, stdout, stderr } = spawnSync("unshare", args, { encoding: "utf8" });
    assert.equal(status, 0, stderr);
    return { left: stdout.trimEnd().split("\n"), said: stderr };
  }
  const data = "/var/lib/creel/volumes/my [1]/_data";
  const mountVolume = `mkdir -p "${data}"; touch "${data}/../volume.json"; mount --bind /var/host "${data}"`;

  it("deletes all data", () => {
    assert.deepEqual(purge(""), { left: ["/var/host/file"], said: "" });
  });

  for (const [where, before] of [
    ["a folder", ""],
    ["a disk of its own", "mount -t tmpfs tmpfs /var/lib/creel; touch /var/lib/creel/other"],
  ])
    it(`leaves the host's files below a volume that is still mounted, in ${where}`, () => {
      assert.deepEqual(purge(`${before}\n${mountVolume}`), {
        left: ["/var/host/file", `${data}/file`],
        said: `creel: ${data} is kept, because something is mounted there\n`,
      });
    });
});
