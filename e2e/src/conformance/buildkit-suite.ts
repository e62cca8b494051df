import { mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { unpacked } from "../../../tools/src/servers.ts";
import { busyboxFiles, withLibraries } from "../images/images.ts";
import { takeOffline } from "../lab/offline.ts";
import { compiled, type GoTest, goTests } from "./go.ts";
import { REGISTRY_PORT, registryWith } from "./suite-images.ts";

const SOURCE = join(root, "e2e/buildkit-suite");
const RUNC = "/usr/sbin/runc";
const MODULE = "github.com/moby/buildkit";

/** Flags for the lab's daemon: it takes base images from the suite's registry. */
export const SUITE_FLAGS = ["--registry-mirror", `http://127.0.0.1:${REGISTRY_PORT}`];

/** Compiles BuildKit's Dockerfile tests and its client with Go, once for each version; returns their folder. */
export function buildkitSuite(): string {
  return compiled("buildkit", SOURCE, (go, folder) => {
    go(["build", "-o", join(folder, "buildctl"), `${MODULE}/cmd/buildctl`]);
    go(["test", "-c", "-vet=off", "-o", join(folder, "dockerfile.test"), `${MODULE}/frontend/dockerfile`]);
  });
}

/** An image like moby/buildkit, with BuildKit as Go compiles it, and Debian's runc. */
export function buildkitImage(tag: string): Promise<Buffer> {
  const programs = compiled("buildkitd", SOURCE, (go, folder) => {
    go(["build", "-o", `${folder}/`, `${MODULE}/cmd/buildkitd`, `${MODULE}/cmd/buildctl`], {
      CGO_ENABLED: "0",
    });
  });
  const file = (path: string, from: string) => ({ path, content: readFileSync(from), mode: 0o755 });
  const files = [
    ...busyboxFiles(),
    ...withLibraries(RUNC),
    ...["buildkitd", "buildctl"].map((name) => file(`bin/${name}`, join(programs, name))),
  ];
  return buildImage({ tag, files, entrypoint: ["/bin/buildkitd"] });
}

/** Runs the tests whose names match `pattern` on a lab's first host, one at a time. Subtests are not listed. */
export async function runBuildkitSuite(lab: Lab, pattern: string): Promise<GoTest[]> {
  const programs = buildkitSuite();
  takeOffline(lab);
  const dir = mkdtempSync(join(lab.dir, "suite-"));
  const at = (name: string) => join(dir, name);
  for (const folder of ["bin", "mirror", "tmp"]) mkdirSync(at(folder));
  const registry = await registryWith(lab, {
    "library/busybox:latest": "busybox",
    "library/busybox:stable-musl": "busybox",
    "library/alpine:latest": "alpine",
    // tests that need Debian's programs fail; the others only need an image with this name
    "amd64/debian:bullseye-20230109-slim": "busybox",
    "tonistiigi/hellofs:latest": "busybox",
  });
  // The tests start a registry of their own on the same files, and see that the images are there.
  const config = {
    version: "0.1",
    storage: { filesystem: { rootdirectory: registry.storage } },
    http: { addr: "127.0.0.1:0" },
  };
  writeFileSync(at("mirror/config.yaml"), JSON.stringify(config));
  symlinkSync(join(SOURCE, "dockerd"), at("bin/dockerd"));
  symlinkSync(unpacked("/usr/bin/docker-registry"), at("bin/registry"));
  const environment = {
    PATH: `${at("bin")}:${programs}:${process.env.PATH}`,
    CREEL_SOCKET: lab.socket("node1"),
    TMPDIR: at("tmp"),
    TEST_DOCKERD: "1",
    FRONTEND_BUILTIN_ONLY: "1",
    BUILDKIT_REGISTRY_MIRROR_DIR: at("mirror"),
    // one test at a time, as they share the daemon
    GOMAXPROCS: "1",
  };
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const flags = ["-test.v", "-test.timeout=60m", `-test.run=^TestIntegration$/(${pattern})/^worker=dockerd$`];
  lab.exec("node1", [
    "env",
    ...variables,
    "sh",
    "-c",
    'exec "$@" >"$0" 2>&1',
    at("log"),
    join(programs, "dockerfile.test"),
    ...flags,
  ]);
  const tests = goTests(readFileSync(at("log"), "utf8")).filter(({ name }) => name.includes("/worker="));
  const names = tests.map(({ name }) => name);
  return tests
    .filter(({ name }) => !names.some((whole) => name.startsWith(`${whole}/`)))
    .map((test) => ({ ...test, name: test.name.replace(/^TestIntegration\/|\/(worker|frontend)=\w+/g, "") }));
}
