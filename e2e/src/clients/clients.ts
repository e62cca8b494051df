import {
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { CACHE, compiled } from "../conformance/go.ts";
import { dockerPlugins } from "../servers/docker-plugins.ts";
import { program, type Result } from "./cli.ts";

/** The programs and files that use the clients. */
export const PROGRAMS = join(root, "e2e/clients");
const NODE = ["dockerode@5.0.1", "testcontainers@12.2.2", "@devcontainers/cli@0.89.0"];
const PYTHON = ["docker==7.2.0", "testcontainers==4.15.0"];
const BUILDX = "0.34.1";
const NEWEST_DOCKER = ["docker-cli=29.5.2", `docker-buildx=${BUILDX}`, "docker-compose=5.5.1"];
const ANSIBLE = "ansible==12.3.0";
/** The Ansible collections that its docker modules need, out of about a hundred. */
const COLLECTIONS = ["docker", "library_inventory_filtering_v1"];
/** docker-compose 1.29 with what it imports. */
const COMPOSE_1 = [
  "docker-compose",
  ..."attr certifi chardet charset-normalizer distro docker dockerpty docopt dotenv idna jsonschema pkg-resources"
    .concat(" pyrsistent requests setuptools six texttable urllib3 websocket yaml")
    .split(" ")
    .map((name) => `python3-${name}`),
];

/** Calls `install` for a folder, once for each `name`, and returns the folder. */
export function installed(name: string, install: (folder: string) => void): string {
  const folder = join(CACHE, name.replace(/[^\w.]+/g, "-"));
  if (existsSync(folder)) return folder;
  const temporary = `${folder}.${process.pid}`;
  mkdirSync(temporary, { recursive: true });
  try {
    install(temporary);
    // another run may have finished first: its result is used
    if (!existsSync(folder)) renameSync(temporary, folder);
  } finally {
    rmSync(temporary, { recursive: true, force: true });
  }
  return folder;
}

function must(command: string, ...args: string[]): void {
  const { code, stdout, stderr } = program(command, args);
  if (code !== 0) throw new Error(`${command} ${args.join(" ")}: ${stdout}${stderr}`);
}

// pyenv rewrites its shims after `-m pip`, which fails where a stage sees them read-only. It does not after `-mpip`.
const pip = (folder: string, ...packages: string[]) =>
  must("python3", "-mpip", "install", "--quiet", "--target", folder, ...packages);

/** Installs the libraries for Node and Python, once for each version. Returns the folder with `node_modules` and `python`. */
export function sdks(): string {
  return installed(`clients-${[...NODE, ...PYTHON].join("-")}`, (folder) => {
    const options = ["--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error"];
    must("npm", "install", "--prefix", folder, ...options, ...NODE);
    pip(join(folder, "python"), ...PYTHON);
  });
}

/** The oldest Node that the package of the client supports. Returns the folder of the program. */
export function oldestNode(): string {
  const name = `node-linux-${process.arch}`;
  const folder = installed(`${name}-20.19.0`, (folder) =>
    must(
      "npm",
      "install",
      "--prefix",
      folder,
      "--ignore-scripts",
      "--no-audit",
      "--no-fund",
      `${name}@20.19.0`,
    ),
  );
  return join(folder, "node_modules", name, "bin");
}

function ansible(): string {
  return installed(ANSIBLE, (folder) => {
    pip(folder, ANSIBLE);
    const collections = join(folder, "ansible_collections");
    for (const owner of readdirSync(collections))
      for (const name of owner === "community" ? readdirSync(join(collections, owner)) : [""])
        if (!COLLECTIONS.includes(name)) rmSync(join(collections, owner, name), { recursive: true });
  });
}

/**
 * Installs the newest docker, buildx and compose from conda-forge, which needs micromamba. Returns the environment in which
 * `docker` is that one; `config` becomes its configuration directory.
 */
export function newestDocker(config: string): NodeJS.ProcessEnv {
  const folder = installed(NEWEST_DOCKER.join("-"), (folder) =>
    must("micromamba", "create", "-qy", "-p", join(folder, "env"), "-c", "conda-forge", ...NEWEST_DOCKER),
  );
  const bin = join(folder, "env/bin");
  mkdirSync(join(config, "cli-plugins"), { recursive: true });
  // this build of buildx does not know its version, which compose asks for
  const buildx = `#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec ${bin}/docker-buildx "$@"
${bin}/docker-buildx "$@" | sed s/0.0.0+unknown/${BUILDX}/
`;
  writeFileSync(join(config, "cli-plugins/docker-buildx"), buildx, { mode: 0o755 });
  symlinkSync(join(bin, "docker-compose"), join(config, "cli-plugins/docker-compose"));
  return { PATH: `${bin}:${process.env.PATH}`, DOCKER_CONFIG: config };
}

function java(): string {
  return installed("testcontainers-java-2.0.5", (folder) => {
    cpSync(join(PROGRAMS, "java/pom.xml"), join(folder, "pom.xml"));
    const options = ["-q", "-B", "-f", join(folder, "pom.xml"), `-DoutputDirectory=${folder}`];
    must("mvn", ...options, "dependency:copy-dependencies");
  });
}

function compose1(): string {
  const folder = join(CACHE, "debian-bookworm-docker-compose");
  unpackPackages(folder, "bookworm", COMPOSE_1);
  return folder;
}

const traefik = () =>
  compiled("traefik", join(PROGRAMS, "traefik"), (go, folder) => go(["build", "-o", folder, "."]));

/** The command line of each client, for a program of e2e/clients if it needs one. */
const CLIENTS = {
  node: () => [join(root, "node_modules/.bin/node")],
  python: () => ["python3"],
  java: () => ["java", "-cp", `${java()}/*`],
  devcontainer: () => [
    "env",
    `DOCKER_CONFIG=${dockerPlugins()}`,
    join(root, "node_modules/.bin/node"),
    join(sdks(), "node_modules/@devcontainers/cli/devcontainer.js"),
  ],
  ansible: () => {
    const folder = ansible();
    const env = [`PYTHONPATH=${folder}:${join(sdks(), "python")}`, `ANSIBLE_COLLECTIONS_PATH=${folder}`];
    return [
      "env",
      ...env,
      "LC_ALL=C.UTF-8",
      "python3",
      join(folder, "bin/ansible-playbook"),
      "-i",
      "localhost,",
    ];
  },
  compose1: () => {
    const folder = compose1();
    const modules = join(folder, "usr/lib/python3/dist-packages");
    // Debian's Python, for which the package is made
    return ["env", `PYTHONPATH=${modules}`, "/usr/bin/python3", join(folder, "usr/bin/docker-compose")];
  },
  traefik: () => [join(traefik(), "traefik")],
};

/** Runs a client on a host of a lab, against that node's daemon. */
export function runClient(lab: Lab, node: string, client: keyof typeof CLIENTS, args: string[]): Result {
  const folder = sdks();
  const env = [
    `DOCKER_HOST=unix://${lab.socket(node)}`,
    `PYTHONPATH=${join(folder, "python")}`,
    `CLIENTS=${folder}`,
    // Ryuk, its cleanup container, would be pulled from Docker Hub
    "TESTCONTAINERS_RYUK_DISABLED=true",
  ];
  // mocha's timeout cannot interrupt a synchronous call
  return lab.exec(node, ["timeout", "500", "env", ...env, ...CLIENTS[client](), ...args]);
}

/** Runs a program of e2e/clients, by its extension, and returns what it prints, which is JSON. */
export function useClient<T>(lab: Lab, node: string, file: string, args: string[] = []): T {
  const client = file.endsWith(".py") ? "python" : file.endsWith(".java") ? "java" : "node";
  const { code, stdout, stderr } = runClient(lab, node, client, [join(PROGRAMS, file), ...args]);
  if (code !== 0) throw new Error(`${file}: exit ${code}: ${stdout}${stderr}`);
  return JSON.parse(stdout) as T;
}
