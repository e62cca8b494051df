import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import type { StackMemory } from "@creel/shared/api/stack-records";
import { dataPathsIn, entryDigest } from "@creel/shared/data-files";
import { FileTree } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { volumeName } from "@creel/shared/volume-mounts";
import { loadStack } from "../../src/compose/load.ts";
import type { ClusterPaths, DeployedMount } from "../../src/compose/paths/known.ts";
import {
  type ResolvedPath,
  type ResolvePathsOptions,
  resolveBindPaths,
} from "../../src/compose/paths/resolve.ts";

describe("bind-mounted paths across deployments", () => {
  let root: string;
  let Memory: StackMemory;
  let cluster: ClusterPaths;
  let mounts: DeployedMount[];
  beforeEach(() => {
    root = mkdtempSync(join(tmpdir(), "cc-"));
    Memory = { Paths: [], Sent: [], OutdatedNodes: [], Recording: true };
    mounts = [];
    cluster = {
      Nodes: ["a", "b"].map((ID) => ({ ID, Hostname: ID, Paths: [] })),
      Volumes: [],
      Memory,
      mountsOf: () => mounts,
      partsOf: (shown) => Memory.Sent.find(({ Source }) => Source === shown)?.Parts,
    };
  });
  afterEach(() => rmSync(root, { recursive: true }));

  function folder(name: string, files: Record<string, string | Buffer> = {}): string {
    for (const [path, text] of Object.entries({ ...files, "c.yaml": "" })) {
      mkdirSync(dirname(join(root, name, path)), { recursive: true });
      writeFileSync(join(root, name, path), text);
    }
    return join(root, name);
  }
  function inGit(dir: string): string {
    for (const args of [
      ["init", "-q"],
      ["add", "."],
    ])
      execFileSync("git", args, { cwd: dir });
    return dir;
  }
  /** Resolves the paths and records them in the fake cluster. Returns them by portable path, with the uploaded trees. */
  function deploy(
    dir: string,
    volumes: string,
    o?: ResolvePathsOptions,
    other = "",
    settings = "",
  ): Record<string, ResolvedPath & { tree?: FileTree }> {
    writeFileSync(
      join(dir, "c.yaml"),
      `services: {a: {image: a, ${settings} volumes: [${volumes}]}, b: {image: b, volumes: [${other}]}}`,
    );
    const stack = loadStack([join(dir, "c.yaml")], { read: readFileSync, env: {}, folder: dir });
    const places = [...resolveBindPaths("s", stack, cluster, o).values()].map((place) => {
      const { record, files, root: Source, isRecorded } = place;
      if (isRecorded) Memory.Paths = [...Memory.Paths.filter(({ Path }) => Path !== record.Path), record];
      if (record.Volume) cluster.Volumes.push(record.Volume);
      if (Array.isArray(files)) return place;
      const tree = FileTree.decode(files);
      const Entries = tree.entries.map(({ path, type, data, mode, tracked }) => ({
        Path: path,
        Digest: entryDigest(type, data),
        Mode: mode,
        Tracked: tracked,
      }));
      Memory.Sent = [
        {
          Source,
          Parts: [tree.id],
          Entries,
          Kept: [...tree.kept, ...dataPathsIn(tree.entries)],
          Left: tree.left,
        },
        ...Memory.Sent,
      ];
      return { ...place, tree };
    });
    return Object.fromEntries(places.map((place) => [place.shown, place]));
  }
  const long = (source: string, more: string) => `{type: bind, source: ${source}, target: /t, ${more}}`;

  it("are classified as data by content, by git, or by declaration", () => {
    const dir = inGit(
      folder("p", { ".gitignore": "*.jpg", "kept/.gitkeep": "", "kept/a.jpg": "a", "src/a": "a" }),
    );
    folder("p", { "pg/PG_VERSION": "16", "pg/base/1": "x", "odd/rows": "SQLite format 3\0", "said/a": "a" });
    const places = deploy(
      dir,
      `./kept:/k, ./src:/s, ./pg:/p, ./odd:/o, ${long("./said", "x-creel-kind: data")}`,
    );
    const once = Object.keys(places).filter((path) => places[path]!.tree?.once);
    assert.deepEqual(once.sort(), ["./kept", "./odd", "./pg", "./said"]);
    assert.equal(places["./src"]!.record.Kind, "mixed");
    assert.throws(() => deploy(dir, long("./src", "x-creel-kind: code")), /must be data or configuration/);
    assert.throws(() => deploy(dir, "./pg:/p", { overwrite: ["pg"] }), /deployments never overwrite data/);
  });

  it("are not read if their upload is disabled, or they belong to another service", () => {
    const dir = folder("p", { "pg/large": Buffer.alloc(17 << 20) });
    assert.throws(() => deploy(dir, "./pg:/p"), /too large.*x-creel-send: false/);
    assert.deepEqual(deploy(dir, "./pg:/p", { keys: ["b"] }), {});
    assert.deepEqual(deploy(dir, long("./pg", "x-creel-send: false"))["./pg"]!.files, []);
    assert.match(deploy(dir, "./pg:/p")["./pg"]!.notices[0]!.Text, /local files are not uploaded/);
  });

  it("delete only git-tracked files, and retain a database among source files", () => {
    const ignore = { ".gitignore": "*.jpg\n*.db" };
    deploy(
      inGit(folder("p", { ...ignore, "app/a": "1", "app/old": "1", "app/x.jpg": "x", "app/app.db": "1" })),
      "./app:/a",
    );
    const { tree } = deploy(inGit(folder("q", { ...ignore, "app/a": "2", "app/app.db": "2" })), "./app:/a")[
      "./app"
    ]!;
    assert.deepEqual(
      [tree!.entries.map(({ path }) => path), tree!.remove, tree!.kept],
      [["", "a"], ["old"], ["app.db"]],
    );
  });

  it("retain an untracked file until a later deployment requests its deletion", () => {
    deploy(folder("p", { "app/a": "1", "app/lib/old": "1" }), "./app:/a");
    const dir = folder("q", { "app/a": "2" });
    const { tree, notices } = deploy(dir, "./app:/a")["./app"]!;
    assert.deepEqual(tree!.remove, []);
    assert.match(notices[0]!.Text, /keeping lib\/old.* to delete it, use --overwrite \.\/app/);
    assert.throws(() => deploy(folder("r", { "app/lib": "" }), "./app:/a"), /lib is a file locally/);
    assert.deepEqual(deploy(dir, "./app:/a", { overwrite: ["./app"] })["./app"]!.tree!.remove, ["lib/old"]);
    assert.deepEqual(deploy(dir, "./app:/a")["./app"]!.notices, []);
  });

  it("delete the old copy of an untracked renamed directory, except files that were not uploaded again", () => {
    deploy(folder("p", { "app/old/a": "1", "app/old/sub/b": "2" }), "./app:/a");
    const files = { "app/new/a": "1", "app/new/sub/b": "2", "app/new/c": "3" };
    const renamed = deploy(folder("q", files), "./app:/a")["./app"]!;
    assert.deepEqual(
      [renamed.tree!.remove.sort(), renamed.notices],
      [["old", "old/a", "old/sub", "old/sub/b"], []],
    );
    const partly = deploy(folder("r", { "app/x/y/a": "1", "app/x/y/sub/b": "2" }), "./app:/a")["./app"]!;
    assert.deepEqual(partly.tree!.left, ["new/c"]);
  });

  it("keep a directory that only resembles a new one, or is a copy of an existing one", () => {
    const onlyHere = { "app/lib/LICENSE": "MIT", "app/lib/a": "1", "app/empty/init": "", "app/copy/a": "3" };
    deploy(folder("p", { ...onlyHere, "app/src/a": "3" }), "./app:/a");
    const other = folder("q", {
      "app/new/LICENSE": "MIT",
      "app/new/a": "2",
      "app/new/init": "",
      "app/src/a": "3",
    });
    assert.deepEqual(deploy(other, "./app:/a")["./app"]!.tree!.remove, []);
  });

  it("keep their data when the compose file moves, on one machine or within a repository", () => {
    const dir = folder("p");
    const { Volume } = deploy(dir, "./data:/d")["./data"]!.record;
    Memory.Source = { Files: [], Folder: `${hostname()}:${dir}` };
    assert.equal(deploy(folder("p/deploy"), "../data:/d")["../data"]!.record.Volume, Volume);
    assert.notEqual(deploy(folder("p/deploy"), "../other:/d")["../other"]!.record.Volume, Volume);

    Memory.Source = { Files: [], Folder: "laptop:/shop/deploy", Repository: "git.test/shop, folder deploy" };
    execFileSync("git", ["remote", "add", "origin", "git@git.test:shop.git"], { cwd: inGit(folder("q")) });
    assert.equal(deploy(folder("q/ops/prod"), "../../data:/d")["../../data"]!.record.Volume, Volume);
  });

  it("stay within their folder when a mount is narrowed, and get its changes", () => {
    const { Volume } = deploy(folder("p", { "app/a": "1", "app/www/b": "1" }), "./app:/a")["./app"]!.record;
    const { record, tree } = deploy(folder("q", { "app/www/b": "2" }), "./app/www:/w:ro")["./app/www"]!;
    assert.deepEqual([record.Volume, record.Subpath, tree!.remove], [Volume, "content/www", []]);
    assert.equal(`${tree!.entries.at(-1)!.data}`, "2");
  });

  it("do not become configuration unless the user resets them", () => {
    const dir = folder("p", { "dist/a": "1" });
    deploy(dir, "./dist:/d");
    const mount = long("./dist", "x-creel-kind: configuration");
    assert.throws(() => deploy(dir, mount), /would hide .* use --reset-path \.\/dist/);
    assert.equal(deploy(dir, mount, { resetPath: ["./dist"] })["./dist"]!.isReset, true);
    assert.equal(deploy(dir, mount)["./dist"]!.record.Volume, undefined);
    assert.match(
      deploy(folder("q"), "./dist:/d:ro")["./dist"]!.note,
      /missing locally; keeping the last upload/,
    );
  });

  it("keep a writable file in a volume, and send it only when it changes", () => {
    const file = (text: string) =>
      deploy(folder("p", { "users.yml": text }), "./users.yml:/u")["./users.yml"];
    const first = file("1");
    assert.deepEqual(
      [first?.record.Kind, first?.record.Volume],
      ["mixed", volumeName("s", "./users.yml", true)],
    );
    assert.equal(file("1")?.tree, undefined);
    assert.equal(`${file("2")?.tree?.entries[0]?.data}`, "2");
    assert.throws(
      () => deploy(folder("q", { "users.yml/a": "" }), "./users.yml:/u"),
      /a folder locally, but a file/,
    );
  });

  it("share a writable file with its writable parent directory", () => {
    const places = deploy(folder("p", { "app/users.yml": "1" }), "./app/users.yml:/u", {}, "./app:/app");
    const { Volume, Subpath } = places["./app/users.yml"]?.record ?? {};
    assert.deepEqual([Volume, Subpath], [places["./app"]?.record.Volume, "content/users.yml"]);
  });

  it("leave a writable file that is deployed as a copy, until it is reset", () => {
    const dir = folder("p", { "a.conf": "1" });
    deploy(dir, long("./a.conf", "x-creel-kind: configuration"));
    cluster.isSentWritable = () => true;
    assert.match(
      deploy(dir, "./a.conf:/t")["./a.conf"]?.note ?? "",
      /changes are lost when it is replaced .*--reset-path/,
    );
    assert.equal(deploy(dir, "./a.conf:/t", { resetPath: ["a.conf"] })["./a.conf"]?.record.Kind, "mixed");
  });

  it("stay configuration when a parent directory becomes data", () => {
    deploy(folder("p", { "data/conf/a": "1" }), "./data/conf:/c:ro");
    const { kind, record } = deploy(folder("q"), "./data/conf:/c:ro", {}, "./data:/d")["./data/conf"]!;
    assert.deepEqual([kind, record.Kind, record.Volume], ["sent", "configuration", undefined]);
  });

  it("are found in locations that have no record", () => {
    cluster.Volumes = [volumeName("s", "./data"), volumeName("s", "./app.db", true)];
    mounts = [{ Type: "bind", Source: "/srv/shop/rows", Target: "/r" }];
    const dir = folder("p", { "data/up/a": "laptop", "app.db": "laptop", "rows/a": "laptop" });
    const places = deploy(dir, "./data/up:/u:ro, ./app.db:/db, ./rows:/r");
    assert.deepEqual(
      ["./data/up", "./app.db", "./rows"].map((path) => {
        const { record, files } = places[path]!;
        return [record.Kind, record.Volume ?? record.NodePath, record.Subpath, files];
      }),
      [
        ["data", cluster.Volumes[0], "up", []],
        ["data", cluster.Volumes[1], "content", []],
        ["data", "/srv/shop/rows", undefined, []],
      ],
    );
  });

  it("stay configuration files after a one-off task has created their volume", () => {
    const dir = folder("p", { "app.yml": "1" });
    cluster.Volumes = [volumeName("s", "./app.yml", true)];
    assert.equal(deploy(dir, "./app.yml:/app.yml")["./app.yml"]!.record.Kind, "mixed");
    folder("p", { "app.yml": "2" });
    assert.equal(String(deploy(dir, "./app.yml:/app.yml")["./app.yml"]!.tree?.entries[0]?.data), "2");
  });

  describe("that are missing, in a project on a node,", () => {
    let dir: string;
    beforeEach(() => {
      dir = folder("p");
      cluster.Others = [];
      cluster.Nodes[0]!.Paths = [dir];
      cluster.Nodes[1]!.Paths = [dir, join(dir, "c.yaml")];
    });
    const placeOf = (volumes = "./in:/in", settings = "", o?: ResolvePathsOptions): string => {
      const { record, isCreated } = deploy(dir, volumes, o, "", settings)["./in"]!;
      return record.Volume
        ? "volume"
        : `${isCreated ? "created" : "bound"} on ${record.NodeIDs?.join() || "any"}`;
    };

    it("are created there, also by a deployment that follows a failed one", () => {
      const places = deploy(dir, "./in:/in, /srv/photos:/p, ./conf:/c:ro, /etc/timezone:/t:ro");
      assert.deepEqual(
        ["./in", "/srv/photos", "./conf", "/etc/timezone"].map((path) => places[path]!.record.NodePath),
        [join(dir, "in"), "/srv/photos", join(dir, "conf"), undefined],
      );
      assert.deepEqual(places["./conf"]!.constraints, ["node.id==b"]);
      assert.equal(placeOf(), "created on b");
      assert.equal(placeOf("./in:/in, ./later:/l"), "created on b");
      assert.ok(deploy(dir, "./later:/l")["./later"]!.record.Created);
    });

    it("are created on the client's own node, if several have the project", () => {
      cluster.Nodes[0] = { ID: "a", Hostname: hostname(), Paths: [dir, join(dir, "c.yaml")] };
      assert.equal(placeOf(), "created on a");
    });

    const elsewhere: Record<string, () => string> = {
      "a constraint": () => placeOf(undefined, "deploy: {placement: {constraints: [node.hostname==a]}},"),
      "a directory of another node": () => {
        cluster.Nodes[0]!.Paths = ["/mnt/media"];
        return placeOf("./in:/in, /mnt/media:/m");
      },
      "a drained node": () => {
        cluster.Nodes[1]!.Unavailable = true;
        return placeOf();
      },
    };
    for (const [reason, place] of Object.entries(elsewhere))
      it(`follow their task if ${reason} places it`, () => assert.equal(place(), "created on any"));

    const volumes: Record<string, () => unknown> = {
      "from a laptop, even if a node has a directory of that name": () => cluster.Nodes[1]!.Paths!.pop(),
      "for a deployer": () => Object.assign(cluster, { Limited: true }),
      "for a second environment": () => cluster.Others!.push({ Created: [] }),
      "for a second environment, if the first has created the directory": () => {
        cluster.Others!.push({ Created: [join(dir, "in")] });
        cluster.Nodes[1]!.Paths!.push(join(folder("p", { "in/a": "production" }), "in"));
      },
      "if the other stacks are unknown": () => delete cluster.Others,
      "if the volume is left from an earlier deployment": () => cluster.Volumes.push(volumeName("s", "./in")),
      "if the stack keeps other paths in volumes": () =>
        Memory.Paths.push({ Path: "./old", Kind: "data", Volume: volumeName("s", "./old") }),
    };
    for (const [when, prepare] of Object.entries(volumes))
      it(`become empty volumes ${when}`, () => {
        prepare();
        const { record, files } = deploy(dir, "./in:/in")["./in"]!;
        assert.deepEqual([record.Volume, files], [volumeName("s", "./in"), []]);
      });

    it("become volumes for a database with a dump", () => {
      assert.equal(placeOf(undefined, "labels: {creel.backup.dump: a, creel.backup.restore: b},"), "volume");
    });

    it("become volumes if they are written and contain another mounted path", () => {
      assert.equal(placeOf("./in:/in, ./in/cache:/cache"), "volume");
    });

    it("leave their volume with --reset-path", () => {
      Memory.Paths.push({ Path: "./in", Kind: "data", Volume: volumeName("s", "./in") });
      assert.equal(placeOf(), "volume");
      assert.equal(placeOf(undefined, "", { resetPath: ["./in"] }), "created on b");
    });
  });

  it("on a node are pinned to it, and created there if the compose file requests it", () => {
    const dir = folder("p");
    cluster.Nodes[1]!.Paths = [dir, "/srv/data", "/srv/conf"];
    const places = deploy(
      dir,
      `/srv/data:/d, /srv/conf:/c:ro, ${long("./new", "bind: {create_host_path: true}")}`,
    );
    for (const path of ["/srv/data", "./new"]) assert.deepEqual(places[path]!.record.NodeIDs, ["b"]);
    assert.deepEqual(places["/srv/conf"]!.constraints, ["node.id==b"]);
    assert.equal(deploy(folder("q"), "./new/part:/p")["./new/part"]!.record.NodePath, join(dir, "new/part"));
    cluster.isOneOff = true;
    assert.deepEqual(deploy(dir, "/srv/data:/d")["/srv/data"]!.constraints, ["node.id==b"]);
    cluster.Limited = true;
    assert.equal(deploy(dir, "/srv/media:/m")["/srv/media"]!.kind, "nodes");
  });
});
