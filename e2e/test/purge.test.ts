import assert from "node:assert/strict";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { useServers } from "../src/lab/servers.ts";

const FOLDERS = "/var/host /var/lib/creel /var/lib/creel-node /var/cache/creel /etc/creel";

describe("the purge of the Debian package", () => {
  const servers = useServers();
  const run = (script: string): Promise<string> => servers.lab.run("node1", script);

  /** Installs and purges the package. Lists what is left of its data and of the host's, and what the package has said. */
  async function purge(prepare: string): Promise<{ left: string[]; said: string[] }> {
    await servers.lab.installPackage("node1", debianPackage());
    await servers.lab.ready("node1");
    const output = await run(`mkdir -p /var/host
      touch /var/host/file /var/lib/creel/.hidden /var/lib/creel-node/record /var/cache/creel/code
      echo '{}' > /etc/creel/daemon.json
      ${prepare}
      dpkg --purge creel 2>&1`);
    const left = await run(
      `for folder in ${FOLDERS}; do [ ! -e $folder ] || find $folder -type f; done | sort`,
    );
    return { left: left.split("\n"), said: output.match(/^creel: .*/gm) ?? [] };
  }
  const data = "/var/lib/creel/volumes/my [1]/_data";
  const mountVolume = `mkdir -p "${data}"; touch "${data}/../volume.json"; mount --bind /var/host "${data}"`;

  afterEach(() =>
    run(`for path in "${data}" /var/lib/creel; do ! mountpoint -q "$path" || umount "$path"; done
      rm -rf --one-file-system /var/lib/creel`),
  );

  it("deletes all data", async () => {
    assert.deepEqual(await purge(""), { left: ["/var/host/file"], said: [] });
  });

  for (const [where, before] of [
    ["a folder", ""],
    ["a disk of its own", "mkdir /var/disk /var/lib/creel; mount --bind /var/disk /var/lib/creel"],
  ] as const)
    it(`leaves the host's files below a volume that is still mounted, in ${where}`, async () => {
      await run(before);
      assert.deepEqual(await purge(mountVolume), {
        left: ["/var/host/file", `${data}/file`],
        said: [`creel: ${data} is kept, because something is mounted there`],
      });
    });
});
