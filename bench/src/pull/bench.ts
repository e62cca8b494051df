import { join } from "node:path";
import { docker26 } from "../../../e2e/src/servers/docker26.ts";
import type { Bench } from "../bench.ts";
import type { Cleanup } from "../cleanup.ts";
import { folder, startCreel } from "../creel.ts";
import { startDockerd } from "../dockerd.ts";
import { cachedImage, compressedSize } from "../images/build.ts";
import { LARGE } from "../images/layers.ts";
import { type Measure, measure } from "../measure.ts";
import { find } from "../peers.ts";
import { Registry } from "../registry.ts";
import { interleave } from "../rounds.ts";
import { seconds } from "../volume.ts";
import { daemonClient, type ImageClient, podmanClient } from "./image-clients.ts";

/** Starts a host's registries. All hosts share the folder of the first one; the second is emptied before each push. */
async function registries(
  host: { address: string; pid: number },
  dir: string,
  cleanup: Cleanup,
): Promise<{ source: Registry; target: Registry }> {
  const source = await Registry.start(host, 5000, join(dir, "images"), cleanup);
  const target = await Registry.start(host, 5001, join(dir, `pushed-${host.address}`), cleanup);
  return { source, target };
}

/** The time to pull an image of 1 GB from a registry, and to push it to one. */
export const pull: Bench = {
  peers: ["docker-registry", "runc", "iptables", "podman"],
  needs: ["docker-registry"],
  rounds: 3,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const programs = docker26(log);
    const image = await cachedImage("large", LARGE, log);

    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const node = lab.node("node1");
    const creelRegistries = await registries(node, dir, cleanup);
    await creelRegistries.source.add("creel-bench", "latest", image);
    const peer = await startDockerd(join(dir, "d"), cleanup, programs);
    const { target } = await registries(peer.host, dir, cleanup);

    const creel = {
      side: daemonClient(lab.rest("node1"), node.pid, /creel-engine/),
      target: creelRegistries.target,
    };
    const dockerd = { side: daemonClient(peer.rest, peer.host.pid, /^\S*dockerd /), target };
    const other = find("podman") ? { side: podmanClient(peer.host, join(dir, "p")), target } : undefined;

    const peaks = new Map<ImageClient, number[]>([creel, dockerd].map(({ side }) => [side, []]));
    const pulled =
      ({ side }: { side: ImageClient }) =>
      async () => {
        await side.remove();
        side.peak?.();
        const took = await seconds(side.pull);
        if (side.peak) peaks.get(side)!.push(side.peak());
        return took;
      };
    const pushed =
      ({ side, target }: { side: ImageClient; target: Registry }) =>
      async () => {
        target.empty();
        return seconds(side.push);
      };
    const size = (compressedSize(image) / 1e6).toFixed(0);
    log(`${rounds} pulls on each side: 1 GB in ${LARGE.length} layers, ${size} MB as they are sent`);
    const pulls = await interleave(rounds, {
      creel: pulled(creel),
      dockerd: pulled(dockerd),
      podman: other && pulled(other),
    });
    const time = (name: string) => ({ name, unit: "s", better: "less" }) as const;
    const against = (name: string, samples: number[]) => ({ name, samples });
    const measures = [
      measure(time("pull and unpack 1 GB"), pulls.creel, against("dockerd 26.1", pulls.dockerd), {
        of: "ratio",
        atMost: 0.15,
      }),
      ...(other ? [measure(time("the same"), pulls.creel, against("podman", pulls.podman))] : []),
      measure(
        { name: "the engine's peak memory during the pull", unit: "MB", better: "less" },
        peaks.get(creel.side)!,
        against("dockerd 26.1", peaks.get(dockerd.side)!),
        { of: "value", atMost: 100 },
        (values) => Math.max(...values),
      ),
    ];
    if (process.env.CREEL_BENCH_PART === "pull") return measures;

    log(`${rounds} pushes on each side, to an empty registry`);
    const pushes = await interleave(rounds, {
      creel: pushed(creel),
      dockerd: pushed(dockerd),
      podman: other && pushed(other),
    });

    return [
      ...measures,
      measure(time("push 1 GB"), pushes.creel, against("dockerd 26.1", pushes.dockerd)),
      ...(other ? [measure(time("the same"), pushes.creel, against("podman", pushes.podman))] : []),
    ];
  },
};
