import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { tar } from "../../../tools/src/image.ts";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { debianArchive } from "../../src/images/debian.ts";
import { busyboxFiles, busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { TestRegistry } from "../../src/servers/registry.ts";

const REGISTRY = "127.0.0.1:5000";
/** Stores of podman and buildah in the test's folder; neither runs a container. */
const STORE = "--root $PWD/store --runroot $PWD/run --storage-driver vfs";

/**
 * How each tool makes an image of busybox: once as `archive.tar`, for `docker load`, and once in the registry as
 * `TOOL:1`. `$image` is busybox as an archive of `docker save`'s form, `$files` the archive of its files.
 */
const TOOLS: Record<string, string> = {
  skopeo: `
    skopeo copy docker-archive:$image oci-archive:archive.tar:made:1
    skopeo copy --format oci --dest-compress-format zstd --dest-tls-verify=false docker-archive:$image $to`,
  umoci: `
    umoci init --layout made
    umoci new --image made:1
    umoci unpack --image made:1 bundle
    tar -xf $files -C bundle/rootfs
    touch bundle/rootfs/removed
    umoci repack --refresh-bundle --image made:1 bundle
    rm bundle/rootfs/removed
    umoci repack --image made:1 bundle
    tar -cf archive.tar -C made .
    skopeo copy --dest-tls-verify=false oci:made:1 $to`,
  buildah: `
    container=$(buildah ${STORE} from scratch)
    buildah ${STORE} add $container $files /
    buildah ${STORE} config --cmd /bin/sh $container
    buildah ${STORE} commit $container docker-archive:archive.tar:made:1
    buildah ${STORE} commit --tls-verify=false $container $to`,
  podman: `
    podman ${STORE} import $files localhost/made:1
    podman ${STORE} save -o archive.tar localhost/made:1
    podman ${STORE} push --tls-verify=false localhost/made:1 $to`,
  dockerd: `
    dockerd --data-root $PWD/data --exec-root $PWD/run --pidfile $PWD/pid --host unix://$PWD/docker.sock \\
      --bridge none --iptables=false --storage-driver vfs >log 2>&1 &
    export DOCKER_HOST=unix://$PWD/docker.sock DOCKER_CONFIG=$PWD DOCKER_BUILDKIT=0
    for i in $(seq 300); do docker version >/dev/null 2>&1 && break; sleep 0.1; done
    trap 'kill $(cat pid); wait' EXIT
    docker load -i $image
    mkdir context && echo by dockerd >context/made
    printf 'FROM busybox\\nCOPY made /\\nLABEL a=b\\n' >context/Dockerfile
    docker build -t \${to#docker://} context
    docker save -o archive.tar \${to#docker://}
    docker push \${to#docker://}`,
};

describe("images that other tools created", () => {
  const fixture = useLab({ nodes: 1, join: false });
  const dir = mkdtempSync(join(tmpdir(), "ce-tools-"));
  let cli: Cli;

  before(async () => {
    takeOffline(fixture.lab);
    cli = docker(fixture.lab);
    writeFileSync(join(dir, "image.tar"), await busyboxImage());
    writeFileSync(join(dir, "files.tar"), await tar(busyboxFiles()));
    await TestRegistry.start(fixture.lab, { port: 5000 });
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  /** Checks that the image has all its files, and none that a later layer removed. */
  async function check(image: string): Promise<void> {
    const script = "cat /etc/passwd | head -n 1; ls /removed 2>/dev/null; id -u app";
    assert.equal(
      await cli.ok("run", "--rm", image, "/bin/sh", "-c", script),
      "root:x:0:0:root:/root:/bin/sh\n1000",
    );
    await cli.ok("rmi", "-f", await cli.ok("image", "inspect", "-f", "{{.Id}}", image));
  }

  for (const [tool, script] of Object.entries(TOOLS)) {
    it(`${tool}: can be loaded and pulled`, async () => {
      const work = join(dir, tool);
      mkdirSync(work);
      const variables = `image=${dir}/image.tar files=${dir}/files.tar to=docker://${REGISTRY}/${tool}:1`;
      const made = fixture.lab.exec("node1", ["sh", "-ec", `cd ${work}; ${variables}\n${script}`]);
      assert.equal(made.code, 0, made.stdout + made.stderr);
      const loaded = await cli.ok("load", "-i", join(work, "archive.tar"));
      await check(/^Loaded image(?: ID)?: (\S+)$/m.exec(loaded)?.[1] ?? assert.fail(loaded));
      await cli.ok("pull", `${REGISTRY}/${tool}:1`);
      await check(`${REGISTRY}/${tool}:1`);
    });
  }

  it("mmdebstrap: can be imported", async () => {
    const words = ["import", "-c", 'CMD ["/bin/bash"]', debianArchive(), "debian:own"];
    const { code, stderr } = await cli.run(words, { timeout: 200_000 });
    assert.equal(code, 0, stderr);
    assert.match(await cli.ok("run", "--rm", "debian:own", "cat", "/etc/os-release"), /^ID=debian$/m);
  });
});
