import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import type { Bench } from "../bench.ts";
import { folder, startCreel } from "../creel.ts";
import { newestDocker, startDockerd } from "../dockerd.ts";
import { buildLoad, loadImage } from "../load.ts";
import { type Measure, measure } from "../measure.ts";
import { find } from "../peers.ts";
import { interleave } from "../rounds.ts";
import { CLOCK, command, working } from "./command.ts";
import { bySocket, engineMeasures } from "./engine.ts";
import { ociMeasures } from "./oci.ts";

/** The start time of a container, by the OCI runtime, the engine and the client. */
export const start: Bench = {
  peers: ["crun", "youki", "podman"],
  needs: ["docker", "runc", "iptables"],
  rounds: 30,
  async run({ cleanup, rounds, log }): Promise<Measure[]> {
    const dir = folder(cleanup);
    const program = buildLoad();
    log(`${rounds} rounds`);
    const measures = await ociMeasures(join(dir, "oci"), program, rounds, log);

    const { tag, archive } = await loadImage(program);
    const lab = await startCreel(join(dir, "c"), 1, 1, cleanup);
    const creelRest = lab.rest("node1");
    await creelRest.post("/images/load", archive);
    const peer = await startDockerd(join(dir, "d"), cleanup, newestDocker(log));
    await peer.rest.post("/images/load", archive);
    const engine = bySocket(join(lab.execRoot("node1"), "engine.sock"), tag, cleanup);
    const engines = { engine, own: creelRest, dockerd: peer };
    measures.push(...(await engineMeasures(engines, tag, rounds)));

    const env = { DOCKER_CONFIG: dir, DOCKER_CLI_HINTS: "false" };
    const ms = { unit: "ms", better: "less" } as const;
    const dockerRun = (socket: string, ...options: string[]) =>
      command("docker", ["-H", `unix://${socket}`, "run", "--rm", ...options, tag, "now"], CLOCK, env);
    const crun = find("crun") ? dockerRun(peer.socket, "--runtime", "crun") : undefined;
    const sides = {
      creel: dockerRun(lab.socket("node1")),
      runc: dockerRun(peer.socket),
      crun: await working("dockerd with crun", crun, log),
    };
    const run = await interleave(rounds, sides, 2);
    const name = "docker run --rm";
    measures.push(
      measure(
        { name, ...ms },
        run.creel,
        { name: peer.name, samples: run.runc },
        {
          of: "ratio",
          atMost: 0.2,
        },
      ),
    );
    if (sides.crun)
      measures.push(
        measure({ name, ...ms }, run.creel, { name: `${peer.name} with crun`, samples: run.crun }),
      );

    const ps = (file: string) =>
      command(file, ["-H", `unix://${lab.socket("node1")}`, "ps"], /^CONTAINER ID/, env);
    const clients = {
      creel: ps(join(root, "bin/creel")),
      docker: ps("docker"),
      node: command(process.execPath, ["--eval", "0"], /^$/, env),
    };
    const client = await interleave(rounds, clients, 2);
    const listing = { name: "creel ps, from a checkout", ...ms };
    measures.push(
      measure(
        listing,
        client.creel,
        { name: "docker ps", samples: client.docker },
        { of: "ratio", atMost: 5 },
      ),
      measure(listing, client.creel, { name: "bare Node", samples: client.node }),
    );
    return measures;
  },
};
