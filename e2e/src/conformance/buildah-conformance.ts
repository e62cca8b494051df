import { cpSync, mkdirSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { takeOffline } from "../lab/offline.ts";
import { CACHE, compiled, type GoTest, goTests } from "./go.ts";
import { type Kind, REGISTRY_PORT, registryWith, standIn } from "./suite-images.ts";

const SOURCE = join(root, "e2e/buildah-conformance");
const MODULE = "github.com/containers/buildah";
/** Build tags that leave out C libraries which these tests do not need. */
const TAGS = "containers_image_openpgp exclude_graphdriver_btrfs";

/** The images that the tests take from the internet. */
const IMAGES: Record<string, Kind> = {
  "mirror.gcr.io/busybox:latest": "busybox",
  "mirror.gcr.io/alpine:latest": "alpine",
  "quay.io/libpod/centos:7": "centos",
  "mirror.gcr.io/docker/dockerfile:1.7-labs": "busybox",
  "mirror.gcr.io/docker/dockerfile:1.9-labs": "busybox",
};

/** The symbolic links in the tests' files: archives of Go modules have none. */
const LINKS: Record<string, string> = {
  "copysymlink/file-link.tar.gz": "file.tar.gz",
  "dockerignore/populated/subdir-c/file-b.txt": "../file-a.txt",
  "dockerignore/populated/subdir-c/file-c.txt": "../file-b.txt",
  "dockerignore/populated/subdir-e/file-a.txt": "../file-a.txt",
  "dockerignore/populated/subdir-e/file-b.txt": "../file-b.txt",
  "dockerignore/populated/subdir-e/subdir-f/file-a.txt": "../../file-a.txt",
  "dockerignore/populated/subdir-e/subdir-f/file-n.txt": "../file-n.txt",
  "dockerignore/populated/subdir-e/subdir-f/subdir-g/subdir-b": "../../../subdir-b",
  "replace/symlink-with-directory/tree1/maybe-directory": "directory",
};

/** Compiles buildah's conformance tests with Go, once for each version; returns the program and the folder of its files. */
export function buildahConformance(): { program: string; testdata: string } {
  const folder = compiled("buildah", SOURCE, (go, folder) => {
    go([
      "test",
      "-c",
      "-vet=off",
      "-tags",
      TAGS,
      "-o",
      join(folder, "conformance.test"),
      `${MODULE}/tests/conformance`,
    ]);
    const module = go(["list", "-m", "-f", "{{.Dir}}", MODULE]);
    const testdata = join(folder, "testdata");
    cpSync(join(module, "tests/conformance/testdata"), testdata, { recursive: true });
    for (const [link, target] of Object.entries(LINKS)) {
      mkdirSync(dirname(join(testdata, link)), { recursive: true });
      symlinkSync(target, join(testdata, link));
    }
    go(["build", "-o", join(testdata, "mount-targets/true"), join(testdata, "mount-targets/true.go")], {
      CGO_ENABLED: "0",
    });
  });
  return { program: join(folder, "conformance.test"), testdata: join(folder, "testdata") };
}

/**
 * Runs the tests whose names match `pattern` on a lab's first host. Each builds an image with the lab's daemon and with
 * buildah, and compares them.
 */
export async function runBuildahConformance(lab: Lab, pattern: string): Promise<GoTest[]> {
  const { program, testdata } = buildahConformance();
  takeOffline(lab);
  const dir = mkdtempSync(join(lab.dir, "suite-"));
  const at = (name: string) => join(dir, name);
  mkdirSync(at("tmp"));
  await registryWith(lab, IMAGES);
  for (const [name, kind] of Object.entries(IMAGES))
    await lab.rest("node1").post("/images/load", await standIn(kind, name));
  const hosts = [...new Set(Object.keys(IMAGES).map((name) => name.split("/")[0]))];
  const mirrors = hosts.map((host) =>
    [
      "[[registry]]",
      `prefix = "${host}"`,
      `location = "127.0.0.1:${REGISTRY_PORT}/${host}"`,
      "insecure = true\n",
    ].join("\n"),
  );
  writeFileSync(at("registries.conf"), mirrors.join("\n"));
  const packages = join(CACHE, "debian-trixie-netavark");
  unpackPackages(packages, "trixie", ["netavark"]);
  const helpers = join(packages, "usr/lib/podman");
  // Without explicit ulimits, buildah requests more than some machines permit.
  const limits = `[containers]\ndefault_ulimits = ["nofile=1024:1024", "nproc=4096:4096"]\n`;
  writeFileSync(at("containers.conf"), `[engine]\nhelper_binaries_dir = ["${helpers}"]\n${limits}`);
  const environment = {
    DOCKER_HOST: `unix://${lab.socket("node1")}`,
    CONTAINERS_REGISTRIES_CONF: at("registries.conf"),
    CONTAINERS_CONF: at("containers.conf"),
    TMPDIR: at("tmp"),
    GOMAXPROCS: "2",
  };
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const flags = [
    "-test.v",
    "-test.timeout=60m",
    `-test.run=^TestConformance$/(${pattern})`,
    "-testdata",
    testdata,
  ];
  // They read images from docker's default socket, whatever DOCKER_HOST says.
  const script =
    'mount -t tmpfs tmpfs /run && ln -s "${DOCKER_HOST#unix://}" /run/docker.sock && exec "$@" >"$0" 2>&1';
  const command = ["unshare", "--mount", "env", ...variables, "sh", "-c", script];
  lab.exec("node1", [...command, at("log"), program, ...flags]);
  const tests = goTests(readFileSync(at("log"), "utf8"));
  // A test fails if one of its subtests does, so only the subtests are listed.
  return tests
    .filter(({ name }) => !tests.some((other) => other.name.startsWith(`${name}/`)))
    .map((test) => ({ ...test, name: test.name.replace("TestConformance/", "") }));
}
