// Docker's client does not export these parsers, so the test runs it and records the request that it sends.
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { CreateContainer } from "@creel/shared/api/container-config";
import {
  assertSameResults,
  type Grammar,
  oneOf,
  randomInputs,
  sequence,
} from "../../shared/test/support/formats.ts";
import { createBody } from "../src/commands/container/create-body.ts";
import { Recorder } from "./compose/recorder.ts";

/** Debian's client knows neither relative paths nor CDI. */
const DOCKER = "docker-cli=29.5.2";
const INPUTS = 250;

/** The bodies that `docker create` sends for lists of arguments; undefined for those that it rejects. */
async function dockerRequests(commands: string[][]): Promise<(CreateContainer | undefined)[]> {
  const dir = mkdtempSync(join(tmpdir(), "creel-flags-"));
  const recorder = await Recorder.listen(dir);
  try {
    execFileSync("micromamba", ["create", "-qy", "-p", join(dir, "env"), "-c", "conda-forge", DOCKER]);
    const env = { PATH: join(dir, "env/bin"), DOCKER_CONFIG: dir, DOCKER_HOST: `unix://${recorder.socket}` };
    const bodies = [];
    for (const args of commands) {
      await once(spawn("docker", ["create", ...args, "image"], { env, stdio: "ignore" }), "exit");
      bodies.push(recorder.take()[0]?.body);
    }
    return bodies;
  } finally {
    recorder.close();
    rmSync(dir, { recursive: true });
  }
}

/** Each line of an input is one value of the flag. */
async function compareFlag(flag: "volume" | "device", grammar: Grammar): Promise<void> {
  const relevant = ({ Volumes, HostConfig }: CreateContainer) => ({
    volumes: Volumes,
    binds: HostConfig?.Binds?.toSorted() ?? [],
    // Docker cleans these paths in only some forms of the flag
    devices: (HostConfig?.Devices ?? []).map((device) => [
      resolve(device.PathOnHost),
      resolve(device.PathInContainer ?? ""),
      device.CgroupPermissions,
    ]),
    cdi: HostConfig?.DeviceRequests?.flatMap(({ DeviceIDs }) => DeviceIDs) ?? [],
  });
  const inputs = randomInputs(grammar, INPUTS);
  const bodies = await dockerRequests(
    inputs.map((text) => text.split("\n").map((value) => `--${flag}=${value}`)),
  );
  assertSameResults(
    inputs,
    bodies.map((body) => (body ? relevant(body) : null)),
    (text) => relevant(createBody("image", [], { [flag]: text.split("\n") })),
  );
}

describe("flags of run, compared with Docker's client:", () => {
  it("--volume", async () => {
    const source = oneOf(
      "data",
      "my.data",
      "/srv",
      "/a b/",
      ".",
      "./a",
      "./a/../b/",
      "..",
      "../a",
      ".env",
      "~/a",
      "a/b",
    );
    const target = oneOf("/t", "/t/", "/t/../u", "/é,=");
    const volume = sequence(
      source,
      ":",
      target,
      oneOf("", "", ":ro", ":rw,z", ":nocopy", ":ro,rshared", ":"),
    );
    const repeated = oneOf("data:/t", "/t");
    await compareFlag(
      "volume",
      oneOf(target, volume, volume, volume, sequence(volume, "\n", repeated, "\n", repeated)),
    );
  });

  it("--device", async () => {
    const path = sequence(oneOf("/dev/", "/dev//", "/dev/x/../"), oneOf("a", "dri/", "r", "b=c"));
    const device = sequence(path, oneOf("", sequence(":", path)), oneOf("", "", ":r", ":mw", ":rwm", ":x"));
    const cdi = sequence(
      oneOf("vendor.test", "a-b_c"),
      "/",
      oneOf("gpu", "g.p-u"),
      "=",
      oneOf("all", "0", "1:2", "GPU-a.b"),
    );
    await compareFlag("device", oneOf(device, device, device, cdi));
  });
});
