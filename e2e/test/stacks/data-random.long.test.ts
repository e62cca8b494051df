import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from "node:fs";
import { join, posix } from "node:path";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { type Random, randomFrom } from "../../src/random.ts";

/** `CREEL_TEST_SEED=n` repeats a run. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const [STACKS, DEPLOYMENTS] = process.env.CREEL_TEST_LONG ? [4, 20] : [2, 6];
const FOLDERS = ["uploads", "data", "data/sub", "data/sub/deep", "state"];
/** Continuously appends to its own file in each writable folder, and to every database there. */
const WRITER =
  "w() { for d in $$WRITES; do for f in $$d/by-$$HOSTNAME $$d/*.db; do case $$f in *[*]*) ;; *) printf . >> $$f;; esac; done; done; }; w; touch /ready; while sleep 1; do w; done";

const isWithin = (folder: string, path: string) => `${path}/`.startsWith(`${folder}/`);
const targetOf = (folder: string) => `/m/${folder.replaceAll("/", "-")}`;

/** By service, the folders that it mounts, and whether it writes to each. */
type Mounts = Map<string, Map<string, boolean>>;

/** One project on three machines, and what its tasks must see. */
class Life {
  readonly log: string[] = [];
  readonly #random: Random;
  readonly #clients: [laptop: Project, checkout: Project, server: Project];
  /** What each file had when it was sent or last seen. Tasks only append. */
  readonly #data = new Map<string, string>();
  /** The folders that have been part of a deployment. */
  readonly #touched = new Set<string>();
  #mounts: Mounts = new Map([["app", new Map()]]);
  #version = 0;

  constructor(random: Random, clients: [Project, Project, Project]) {
    this.#random = random;
    this.#clients = clients;
    const [laptop, checkout, server] = clients;
    laptop.write({
      "uploads/a.jpg": "a",
      "uploads/b.jpg": "b",
      "data/app.db": "laptop",
      "data/sub/note": "laptop",
    });
    checkout.write({ "uploads/.gitkeep": "" });
    server.write({ "data/app.db": "server" });
  }

  /** Edits the project and deploys it. Returns whether that has succeeded. */
  async deploy(name: string): Promise<boolean> {
    const index = this.#random(3);
    const client = this.#clients[index]!;
    const mounts = this.#edited();
    this.#editLaptop();
    const version = ++this.#version;
    client.write({ "compose.yaml": composeFile(name, mounts, version), "app.conf": `${version}` });
    const listed = [...mounts].map(
      ([key, each]) => `${key}: ${[...each].map(([f, w]) => (w ? f : `${f}:ro`))}`,
    );
    this.log.push(`${version}. ${["laptop", "checkout", "server"][index]} deploys ${listed.join("; ")}`);
    const first = this.#firstSent(client, mounts);

    // an update that fits no node would wait for minutes
    const refusal = await client.run(["plan", "up", "--prune"]);
    // The edits drop mounts on purpose, and later ones must find the data again.
    const accept = refusal.stderr.match(/--accept-loss data:\S+/g)?.flatMap((each) => each.split(" ")) ?? [];
    const plan = accept.length > 0 ? await client.run(["plan", "up", "--prune", ...accept]) : refusal;
    const { code, stdout, stderr } =
      plan.code === 0 ? await client.run(["up", "-q", "--prune", ...accept]) : plan;
    this.log.push(stdout + stderr);
    if (code === 0) {
      this.#mounts = mounts;
      for (const [path, text] of first) this.#data.set(path, text);
      for (const folder of written(mounts)) this.#touched.add(folder);
    } else assert.match(stdout + stderr, /use --overwrite \.\/|wait .*volume is on another node/);
    if (this.#touched.size > 0)
      await Promise.all([...this.#mounts].map(([key, each]) => this.#look(client, key, each, code === 0)));
    return code === 0;
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#random(list.length)]!;
  }

  /** Adds, narrows, widens and removes mounts and services. */
  #edited(): Mounts {
    const mounts = structuredClone(this.#mounts);
    for (let edits = 1 + this.#random(3); edits > 0; edits--) {
      const key = this.#pick(["app", "app", "other"]);
      const own = mounts.get(key) ?? new Map<string, boolean>();
      if (this.#random(3) === 0) own.delete(this.#pick([...own.keys(), ""]));
      const folder = this.#pick(FOLDERS);
      // a folder that nobody has ever written to is configuration
      const isData = [...this.#touched].some((each) => isWithin(each, folder));
      own.set(folder, !isData || this.#random(3) > 0);
      mounts.set(key, own);
    }
    if (this.#random(6) === 0 && mounts.get("app")?.size) mounts.delete("other");
    return mounts;
  }

  /** Changes the laptop's data independently of the cluster's. */
  #editLaptop(): void {
    const [laptop] = this.#clients;
    this.#pick([
      () => laptop.write({ "data/app.db": `laptop ${this.#version}` }),
      () => laptop.write({ [`uploads/new-${this.#version}.jpg`]: "new" }),
      () => rmSync(join(laptop.dir, "uploads/b.jpg"), { force: true }),
      () => {},
    ])();
  }

  /** The client's files in the folders that have not been deployed yet. */
  #firstSent({ dir }: Project, mounts: Mounts): [string, string][] {
    return written(mounts)
      .filter((folder) => existsSync(join(dir, folder)))
      .flatMap((folder) =>
        readdirSync(join(dir, folder), { recursive: true, encoding: "utf8" }).map(
          (name) => `${folder}/${name}`,
        ),
      )
      .filter((path) => statSync(join(dir, path)).isFile() && !path.endsWith(".gitkeep"))
      .filter((path) => ![...this.#touched].some((each) => isWithin(each, path)))
      .map((path) => [path, readFileSync(join(dir, path), "utf8")]);
  }

  async #look(client: Project, key: string, mounts: Map<string, boolean>, isNew: boolean): Promise<void> {
    const expected = new Map(this.#data);
    const script =
      "until [ -e /ready ]; do sleep 0.1; done; busybox grep -r '' /m /anonymous /app.conf; true";
    const lines = (await client.sh(key, script)).split("\n");
    const seen = new Map(lines.map((line) => line.split(/:(.*)/, 2) as [string, string]));
    if (isNew) assert.equal(seen.get("/app.conf"), `${this.#version}`, "configuration follows the client");
    const views = [...mounts.keys()].map((folder) => [folder, targetOf(folder)] as const);
    for (const [folder, target] of key === "app" ? [...views, ["anonymous", "/anonymous"] as const] : views) {
      for (const [path, text] of expected) {
        const now = isWithin(folder, path)
          ? seen.get(posix.join(target, posix.relative(folder, path)))
          : text;
        assert.ok(now?.startsWith(text), `${key} has "${now}" in ./${path}, which had "${text}"`);
      }
      for (const [path, text] of seen) {
        const name = posix.join(folder, posix.relative(target, path));
        if (
          isWithin(target, path) &&
          !name.endsWith(".gitkeep") &&
          text.length >= (this.#data.get(name)?.length ?? 0)
        )
          this.#data.set(name, text);
      }
    }
  }
}

function written(mounts: Mounts): string[] {
  return [...mounts.values()].flatMap((each) =>
    [...each].flatMap(([folder, writes]) => (writes ? folder : [])),
  );
}

function composeFile(name: string, mounts: Mounts, version: number): string {
  const services = [...mounts].map(([key, own]) => {
    const volumes = [...own].map(
      ([folder, writes]) => `./${folder}:${targetOf(folder)}${writes ? "" : ":ro"}`,
    );
    const writes = [...own].flatMap(([folder, isWritten]) => (isWritten ? targetOf(folder) : []));
    const service = {
      image: "busybox",
      command: ["sh", "-c", WRITER],
      stop_signal: "SIGKILL",
      environment: { VERSION: version, WRITES: [...writes, "/anonymous"].join(" ") },
      volumes: [...volumes, "/anonymous", "./app.conf:/app.conf:ro"],
      deploy: { update_config: { monitor: "100ms" } },
    };
    return [key, service];
  });
  return JSON.stringify({ name, services: Object.fromEntries(services) });
}

describe(`three clients that deploy random edits of one project (seed ${SEED})`, function () {
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 2, managers: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("lose and hide no byte that a task has written or that was first sent", async () => {
    const live = async (n: number) => {
      const name = `life${n}`;
      const on = (machine: string, node?: string) => new Project(fixture.lab, `${machine}/${name}`, node);
      const life = new Life(randomFrom(SEED + n), [on("laptop"), on("checkout"), on("server", "node2")]);
      try {
        let succeeded = 0;
        for (let i = 0; i < DEPLOYMENTS; i++) if (await life.deploy(name)) succeeded++;
        assert.ok(succeeded > 0, "no deployment has succeeded");
      } catch (error) {
        throw new Error(`${(error as Error).message}\nafter:\n${life.log.join("\n")}`, { cause: error });
      }
    };
    const results = await Promise.allSettled(Array.from({ length: STACKS }, (_, n) => live(n)));
    for (const result of results) if (result.status === "rejected") throw result.reason;
  });
});
