import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { deployedServices } from "../../src/compose/convert/deployment.ts";
import type { MountSpec } from "../../src/compose/convert/specs.ts";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { loadStack } from "../../src/compose/load.ts";
import type { ClusterPaths } from "../../src/compose/paths/known.ts";
import { resolveBindPaths } from "../../src/compose/paths/resolve.ts";

interface Cluster {
  nodes?: (string[] | undefined)[];
  Volumes?: string[];
  Paths?: ClusterPaths["Memory"]["Paths"];
  mounts?: ReturnType<ClusterPaths["mountsOf"]>;
}

describe("a compose file for one machine", () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "cc-"));
  });
  afterEach(() => rmSync(dir, { recursive: true }));
  function write(files: Record<string, string>) {
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(dir, name)), { recursive: true });
      writeFileSync(join(dir, name), text);
    }
  }
  /** The deployed services by key. `nodes`: for each node, the paths of the project that it has. */
  function deployed(
    services: string,
    { nodes = [[], []], Volumes = [], Paths = [], mounts = [] }: Cluster = {},
  ) {
    write({ "c.yaml": `services: {${services}}` });
    const stack = loadStack(["c.yaml"], { read: readFileSync, env: {}, folder: dir });
    const Nodes = nodes.map((paths, i) => ({
      ID: `n${i}`,
      Hostname: `node${i}`,
      Paths: paths?.map((path) => join(dir, path)),
    }));
    const places = resolveBindPaths("s", stack, {
      Nodes,
      Volumes,
      mountsOf: () => mounts,
      Memory: { Paths, Sent: [], OutdatedNodes: [], Recording: true },
      isOneOff: true,
      partsOf: () => undefined,
    });
    const all = deployedServices(
      stackSpecs("s", stack),
      stack,
      Object.keys(stack.model.services),
      places,
      new Values("s"),
    );
    return Object.fromEntries(all.map((each) => [each.key, each]));
  }
  function mounted(volumes: string, cluster?: Cluster) {
    const { ContainerSpec, Placement } = deployed(`a: {image: a, volumes: [${volumes}]}`, cluster).a!.Spec
      .TaskTemplate;
    return [
      ...ContainerSpec.Mounts!.map(
        ({ Type, Source, Target }) =>
          `${Type} ${Source!.replace(dir, ".").replace(/-[0-9a-f]{6}\b/, "")} ${Target}`,
      ),
      ...(ContainerSpec.SentFiles ?? []).map(({ Source }) => `sent ${Source}`),
      ...(Placement?.Constraints ?? []),
    ].join(", ");
  }

  it("has its paths mounted, uploaded or created", () => {
    write({ "conf/a": "a", "empty/.gitkeep": "", "app.db": "rows" });
    assert.equal(mounted("./conf:/c", { nodes: [["conf"], ["conf"]] }), "bind ./conf /c");
    assert.equal(mounted("./conf:/c", { nodes: [[], ["conf"]] }), "bind ./conf /c, node.id==n1");
    assert.equal(mounted("./conf:/c:ro", { nodes: [[], ["conf"]] }), "sent ./conf");
    assert.equal(mounted("./conf/a:/a"), "sent ./conf/a");
    assert.equal(mounted("./conf:/c"), "volume s_conf-sent /c, sent ./conf");
    assert.equal(mounted("./app.db:/d"), "volume s_app-db-sent /d, sent ./app.db");
    assert.equal(mounted("./none:/n, ./empty:/e"), "volume s_none /n, volume s_empty /e");
    assert.equal(mounted("/etc/passwd:/p, /run/x.sock:/s"), "volume s_etc-passwd /p, bind /run/x.sock /s");
  });

  it("finds its existing data regardless of the client's files", () => {
    const volume = deployed("a: {image: a, volumes: [./data:/d]}").a!.Spec.TaskTemplate.ContainerSpec
      .Mounts![0]!.Source!;
    write({ "data/laptop.db": "rows" });
    assert.equal(
      mounted("./data:/d", { Volumes: [volume], nodes: [["data"], ["data"]] }),
      "volume s_data /d",
    );
    const bind = (Source: string) => [{ Type: "bind", Source, Target: "/d" }];
    assert.equal(
      mounted("./data:/d", { mounts: bind(join(dir, "data")), nodes: [[], undefined] }),
      "bind ./data /d, node.id==n1",
    );
    assert.equal(mounted("./rows:/d", { mounts: bind("/srv/shop/rows") }), "bind /srv/shop/rows /d");
  });

  it("mounts a node's directory again where a volume hides it", () => {
    const Paths: Cluster["Paths"] = [
      { Path: "./data/sub/deep", Kind: "data", NodePath: join(dir, "data/sub/deep"), NodeIDs: ["n1"] },
      { Path: "./data/sub", Kind: "data", Volume: "s_sub" },
      { Path: "./data", Kind: "data", NodePath: join(dir, "data"), NodeIDs: ["n1"] },
    ];
    const nodes = [[], ["data", "data/sub", "data/sub/deep"]];
    assert.equal(
      mounted("./data:/d", { nodes, Volumes: ["s_sub"], Paths }),
      "bind ./data /d, volume s_sub /d/sub, bind ./data/sub/deep /d/sub/deep, node.id==n1",
    );
  });

  it("mounts nested directories that other services write to", () => {
    const { a, b } = deployed(
      "a: {image: a, volumes: [./data/db:/d]}, b: {image: b, volumes: [./data:/all]}",
    );
    const [[part], [whole]] = [a, b].map((each) => each!.Spec.TaskTemplate.ContainerSpec.Mounts!) as [
      MountSpec[],
      MountSpec[],
    ];
    assert.deepEqual(
      [part!.Source, (part!.VolumeOptions as { Subpath: string }).Subpath],
      [whole!.Source, "db"],
    );
    const reader = deployed(
      "a: {image: a, volumes: [./data/db:/d]}, b: {image: b, volumes: [./data:/all:ro]}",
    ).b;
    assert.deepEqual(
      reader!.Spec.TaskTemplate.ContainerSpec.Mounts!.map(({ Target }) => Target),
      ["/all", "/all/db"],
    );
  });

  it("uploads identical data for identical content, excluding shadowed paths", () => {
    const parts = () =>
      deployed("a: {image: a, volumes: [./app:/app:ro, /app/modules]}").a!.Spec.TaskTemplate.ContainerSpec
        .SentFiles![0]!.Parts;
    write({ "app/a": "1" });
    const first = parts();
    utimesSync(join(dir, "app/a"), 1, 1);
    write({ "app/modules/m": "m", "app/.git/HEAD": "x" });
    assert.deepEqual(parts(), first);
    write({ "app/a": "2" });
    assert.notDeepEqual(parts(), first);
  });

  it("treats one-off services as jobs, but not servers without restarts", () => {
    const all =
      deployed(`awaited: {image: a}, alone: {image: a, restart: "no"}, nightly: {image: a, labels: [creel.schedule=@daily]},
      server: {image: a, restart: "no", ports: ["80"]}, needed: {image: a, restart: "no"}, worker: {image: a, restart: on-failure},
      web: {build: ., expose: [80], depends_on: {needed: , awaited: {condition: service_completed_successfully}}}`);
    const keys = (test: (service: (typeof all)[string]) => unknown) =>
      Object.keys(all).filter((key) => test(all[key]!));
    assert.deepEqual(
      keys(({ Spec }) => "ReplicatedJob" in Spec.Mode),
      ["awaited", "alone", "nightly"],
    );
    assert.deepEqual(
      keys(({ MayKeepRunning }) => MayKeepRunning),
      ["alone"],
    );
    assert.deepEqual(
      keys(({ Spec }) => JSON.stringify(Spec).includes("start-first")),
      ["web"],
    );
  });

  it("includes files with their own folder and variables, and merges with !!merge", () => {
    write({
      ".env": "A=outer",
      "sub/.env": "A=inner\nB=b",
      "sub/c.yaml": "services: {b: {build: ., environment: [A, B]}}",
    });
    write({
      "c.yaml":
        "name: ''\ninclude: [sub/c.yaml]\nx-a: &a {image: a}\nservices:\n  a: {!!merge <<: *a, hostname: $COMPOSE_PROJECT_NAME}",
    });
    const load = () => loadStack(["c.yaml"], { read: readFileSync, env: {}, folder: dir }, { project: "p" });
    assert.deepEqual(load().model.services, {
      a: { image: "a", hostname: "p" },
      b: { build: { context: join(dir, "sub") }, environment: { A: "outer", B: "b" } },
    });
    write({ "sub/c.yaml": "include: [../c.yaml]" });
    assert.throws(load, /c\.yaml includes itself/);
  });
});
