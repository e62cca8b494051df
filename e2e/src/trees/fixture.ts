import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { type Cli, creel, docker } from "../clients/cli.ts";
import { busyboxImage, loadEverywhere } from "../images/images.ts";
import { removeServices } from "../lab/cleanup.ts";
import { type Fixture, type FixtureOptions, useLab } from "../lab/fixture.ts";
import { takeOffline } from "../lab/offline.ts";
import { requireStatus } from "../wait.ts";
import { rootOf } from "./tree.ts";
import { readTree, run, type Tree } from "./trees.ts";

/** Large trees take long on a busy machine. */
export const TIMEOUT_MS = 1_800_000;

/** The same client with a timeout for large trees. */
export function patient(cli: Cli): Cli {
  const ok: Cli["ok"] = async (...args) => {
    const { code, stdout, stderr } = await cli.run(args, { timeout: TIMEOUT_MS });
    requireStatus(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
    return stdout.trimEnd();
  };
  return { ...cli, ok };
}

/** Two nodes and a source tree for the tests of one `describe`. The tree is `t` in archives, and `/t` in images. */
export class TreeFixture {
  readonly #fixture: Fixture;
  expected: Tree = {};

  constructor(create: (dir: string) => void, options: FixtureOptions) {
    this.#fixture = useLab({ nodes: 2, managers: 1, ...options });
    before(async () => {
      takeOffline(this.lab);
      await loadEverywhere(this.lab, [await busyboxImage()]);
      create(this.source);
      this.expected = readTree(this.source);
      writeFileSync(join(this.context, "Dockerfile"), "FROM busybox\nCOPY t /t\n");
    });
    afterEach(async () => {
      await removeServices(this.lab);
      await Promise.all([this.clear("node1"), this.clear("node2")]);
      rmSync(join(this.lab.dir, "scratch"), { recursive: true, force: true });
    });
  }

  get lab(): Lab {
    return this.#fixture.lab;
  }

  /** The source's parent, with a Dockerfile that copies it. */
  get context(): string {
    return join(this.lab.dir, "context");
  }

  get source(): string {
    return join(this.context, "t");
  }

  docker(node = "node1"): Cli {
    return patient(docker(this.lab, node));
  }

  /** A new directory for this test. */
  scratch(): string {
    mkdirSync(join(this.lab.dir, "scratch"), { recursive: true });
    return mkdtempSync(join(this.lab.dir, "scratch/"));
  }

  /** Removes containers, images and the build cache, so that layers have to be unpacked again. */
  async clear(node: string): Promise<void> {
    const rest = this.lab.rest(node);
    for (const { Id } of await rest.get<{ Id: string }[]>("/containers/json?all=1"))
      await this.docker(node).run(["rm", "-f", Id], { timeout: TIMEOUT_MS });
    for (const { Id, RepoTags } of await rest.get<{ Id: string; RepoTags: string[] }[]>("/images/json"))
      if (!RepoTags.includes("busybox:latest")) await this.docker(node).ok("rmi", "-f", Id);
    await rest.post("/build/prune?all=1");
  }

  /** Starts a container. `dir` is its tree, as this machine sees it. */
  async start(
    image: string,
    node = "node1",
    cli: Cli = this.docker(node),
  ): Promise<{ id: string; dir: string }> {
    const id = await cli.ok("run", "-d", "--pull=never", "--network=none", image, "/bin/sleep", "9999");
    return { id, dir: join(await rootOf(this.lab, cli, id, node), "t") };
  }

  /** A container on node1 into which coreutils has copied the source. */
  async filled(cli: Cli = this.docker()): Promise<{ id: string; dir: string }> {
    const container = await this.start("busybox", "node1", cli);
    run("cp", "-a", this.source, container.dir);
    return container;
  }

  /** The tree as a container of the image sees it. */
  async treeOf(image: string, node = "node1", cli: Cli = this.docker(node)): Promise<Tree> {
    const { id, dir } = await this.start(image, node, cli);
    const tree = readTree(dir);
    await cli.ok("rm", "-f", id);
    return tree;
  }

  /** Starts the service `app` on node2, which gets the image from node1. */
  async deploy(image: string): Promise<void> {
    const options = ["-q", "--name=app", "--init", "--constraint=node.hostname==node2"];
    await patient(creel(this.lab)).ok("service", "create", ...options, image, "sleep", "9999");
  }

  /** The tree in the only running task of a node. */
  async taskDir(node: string): Promise<string> {
    const id = await this.docker(node).ok("ps", "-q", "--filter=label=com.docker.swarm.task.id");
    return join(await rootOf(this.lab, this.docker(node), id, node), "t");
  }

  /** Moves an image by `save` and `load`. */
  async transfer(image: string, from: Cli, to: Cli): Promise<void> {
    const archive = join(this.scratch(), "image.tar");
    await from.ok("save", "-o", archive, image);
    await to.ok("load", "-i", archive);
  }
}
