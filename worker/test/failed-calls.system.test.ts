// Fails each call to the engine, restic and find during a node's part of a backup, a prune and a move in turn.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { mock } from "node:test";
import { CreelError, createLogger, seededRandom, systemClock } from "@creel/shared";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { BackUpState, BackUpVolumes, Prune, Repository } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { fingerprintOf } from "../src/stacks/path-content.ts";
import { backUpVolumes } from "../src/volumes/backup.ts";
import { changesOf } from "../src/volumes/changes.ts";
import type { StepContext } from "../src/volumes/environment.ts";
import { MirrorKeeper } from "../src/volumes/mirror-keeper.ts";
import { listSnapshots } from "../src/volumes/repository.ts";
import { restic } from "../src/volumes/restic.ts";
import { prune } from "../src/volumes/retention.ts";
import { prune as pruneStandby } from "../src/volumes/standby/store.ts";
import { backUpState } from "../src/volumes/state.ts";
import { Faults } from "./faults.ts";
import fixture from "./restic-repository.json" with { type: "json" };

describe("when outside calls fail,", function () {
  this.timeout(600_000);
  let dir: string;
  let faults: Faults;
  let context: StepContext;
  let repository: Repository;
  let keeper: MirrorKeeper;
  let container: Container;
  const path = (...names: string[]): string => join(dir, ...names);
  const call = async <T>(work: () => T): Promise<T> => {
    if (faults.strikes("engine")) throw new CreelError("engine_unavailable", { socket: "engine.sock" });
    return work();
  };
  const setStatus = (status: string) => call(() => Object.assign(container.state, { status }));
  /** Lets `change` replace the command of each program that is started. */
  function intercept(change: (command: string[]) => string[]): void {
    const processes = process.getBuiltinModule("node:child_process");
    const { spawn } = processes;
    mock.method(processes, "spawn", (launcher: string, args: string[], options: object) => {
      const at = args.findIndex((arg) => /(^|\/)(restic|find)$/.test(arg));
      return spawn(launcher, at < 0 ? args : [...args.slice(0, at), ...change(args.slice(at))], options);
    });
    syncBuiltinESMExports();
  }
  /** restic fails before its work or after it, or cannot read one of the snapshots. */
  function interceptRestic(unreadable: string[] = []): void {
    intercept((command) => {
      if (command[0] === "find") return faults.strikes("find") ? ["false"] : command;
      if (command[1] === "version") return command;
      const [isRefused, isCutOff] = [faults.strikes("restic"), faults.strikes("restic's response")];
      const isListing = command[1] === "snapshots" || command.includes("--dry-run");
      const [file] = unreadable.filter((id) => isListing && faults.strikes(`snapshot ${id}`));
      if (isRefused) return ["false"];
      if (isCutOff) return ["sh", "-c", '"$@"; exit 1', "sh", ...command];
      const damage =
        'cp "$0" "$TMPDIR/saved"; echo >"$0"; "$@" --no-cache; code=$?; cp "$TMPDIR/saved" "$0"; exit $code';
      return file ? ["sh", "-c", damage, path("repository", "snapshots", file), ...command] : command;
    });
  }

  beforeEach(() => {
    dir = fs.mkdtempSync(join(tmpdir(), "creel-faults-"));
    for (const name of ["volume", "backups/temp", "repository/keys", "repository/data"])
      fs.mkdirSync(path(name), { recursive: true });
    const key = JSON.stringify(fixture.key);
    fs.writeFileSync(path("repository/keys", createHash("sha256").update(key).digest("hex")), key);
    fs.writeFileSync(path("repository/config"), fixture.config, "base64");
    repository = Repository.fromPartial({ location: path("repository"), password: "test" });
    faults = new Faults();
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    container = Container.fromPartial({ id: "db", spec: { mounts }, state: { status: "running" } });
    const volume = Volume.fromPartial({ name: "data", driver: "local", mountpoint: path("volume") });
    const engine = {
      volumes: { inspect: () => call(() => volume) },
      containers: {
        list: () => call(() => ({ containers: [structuredClone(container)] })),
        inspect: () => call(() => container),
        // the container's last write before the pause
        pauseFor: () => setStatus("paused").then(() => fs.appendFileSync(path("volume/rows"), "last")),
        unpause: () => setStatus("running"),
      },
    };
    context = {
      ...{ engine, places: { require: async () => {} }, engineBinary: path("creel-engine") },
      ...{ dir: path("backups"), runDir: path("run"), tempDir: path("backups/temp"), operationId: "1" },
      // retries do not wait
      clock: {
        ...systemClock,
        after: (ms: number, work: () => void) => systemClock.after(ms === 1_000 ? 1 : ms, work),
      },
      ...{ random: seededRandom(1), logger: createLogger("fatal") },
      ...{ signal: new AbortController().signal, progress() {} },
    } as unknown as StepContext;
    keeper = new MirrorKeeper(context);
  });
  afterEach(() => {
    keeper.stop();
    mock.restoreAll();
    syncBuiltinESMExports();
    fs.rmSync(dir, { recursive: true });
  });

  function backUp(rows: string) {
    fs.writeFileSync(path("volume/rows"), rows);
    const as = { series: "data", volume: "data", clusterId: "c", writer: "w" };
    const request = BackUpVolumes.fromPartial({ volumes: [{ as, maxPause: 300_000 }] });
    return backUpVolumes(context, keeper, repository, request);
  }
  const backups = async (): Promise<string[]> =>
    (await listSnapshots(context, repository)).map(({ id }) => id);
  async function rowsIn(id: string): Promise<string> {
    const target = fs.mkdtempSync(path("restored-"));
    await restic(context, repository, ["restore", id, "--no-lock", "--target", target]);
    return fs.readFileSync(join(target, fs.globSync("*/rows", { cwd: target })[0] ?? ""), "utf8");
  }
  const succeeds = (work: Promise<unknown>): Promise<boolean> =>
    work
      .then(
        () => true,
        () => false,
      )
      .finally(() => faults.end());
  /** Returns a function that resets the repository and the node's files to their present state. */
  function checkpoint(): () => void {
    execFileSync("cp", ["-a", path("repository"), path("saved")]);
    return () => {
      for (const name of ["repository", "backups/cache", "backups/may-have-locks"])
        fs.rmSync(path(name), { recursive: true, force: true });
      execFileSync("cp", ["-a", path("saved"), path("repository")]);
    };
  }

  it("a backup fails or has the data of its pause, and keeps the earlier one", async () => {
    await backUp("first");
    const [first] = await backups();
    const reset = checkpoint();
    interceptRestic();
    await faults.inTurn(async (fault) => {
      reset();
      Object.assign(container.state, { status: "running" });
      const hasSucceeded = await succeeds(backUp(fault));
      assert.ok(hasSucceeded || fault !== "none");
      const [oldest, ...added] = await backups();
      assert.equal(oldest, first, fault);
      if (hasSucceeded) assert.equal(added.length, 1, fault);
      for (const id of added) assert.equal(await rowsIn(id), `${fault}last`);
      if (!/^engine.*onwards/.test(fault)) assert.equal(container.state.status, "running", fault);
    });
  });

  it("a prune keeps the backup that it must, and fails unless it has removed the other", async () => {
    await backUp("first");
    // the times of backups are in seconds
    await new Promise((resolve) => setTimeout(resolve, 1_000));
    await backUp("second");
    const [, second = ""] = await backups();
    const reset = checkpoint();
    interceptRestic(fs.readdirSync(path("repository/snapshots")));
    const request = Prune.fromPartial({ clusterId: "c", writer: "w", keep: { last: 1 } });
    await faults.inTurn(async (fault) => {
      reset();
      const hasSucceeded = await succeeds(prune(context, repository, request));
      assert.ok(hasSucceeded || fault !== "none");
      const left = await backups();
      assert.deepEqual(hasSucceeded ? left : left.slice(-1), [second], fault);
      assert.equal(await rowsIn(second), "secondlast", fault);
    });
  });

  it("a damaged snapshot does not hide the other backups", async () => {
    await backUp("first");
    fs.writeFileSync(path("repository/snapshots", "0".repeat(64)), "damaged");
    assert.equal((await backups()).length, 1);
    await prune(context, repository, Prune.fromPartial({ clusterId: "c", writer: "w" }));
  });

  it("a move counts all files as changed after a failed scan, but not after one in which files vanished", async () => {
    fs.writeFileSync(path("volume/rows"), "");
    let error = "";
    intercept((command) => ["sh", "-c", '"$@"; echo "find: ./a: $0" >&2; exit 1', error, ...command]);
    const scan = () => changesOf(context, path("volume"), { changedSince: 1, last: true });
    error = "Input/output error";
    assert.equal((await scan()).allChanged, true);
    error = "No such file or directory";
    assert.ok((await scan()).changed.includes("./rows\0"));
  });

  it("a standby copy that cannot be read is not removed as missing", async () => {
    fs.mkdirSync(path("backups/standby/copy"), { recursive: true });
    fs.symlinkSync("g1.pending", path("backups/standby/copy/g1.pending"));
    const copy = StandbyCopy.fromPartial({ id: "copy", generation: "g1" });
    await assert.rejects(pruneStandby(context, copy), { code: "ELOOP" });
    assert.equal((await pruneStandby(context, { ...copy, generation: "g2" })).ready, false);
  });

  it("a backup of the state names the images that it could not look for", async () => {
    const answers: Record<string, boolean | undefined> = { public: false, unknown: undefined };
    context.clusterState = async () => Buffer.from("state");
    context.mayBeOnlyInCluster = async (ref) => answers[ref];
    const request = BackUpState.fromPartial({ as: { series: "state" }, images: Object.keys(answers) });
    const { snapshots, message } = await backUpState(context, repository, request);
    assert.deepEqual([snapshots?.length, message?.match(/public|unknown/g)], [1, ["unknown"]]);
  });

  it("a path on a file server that fails counts as having content", async () => {
    assert.deepEqual(
      [await fingerprintOf(path("none")), await fingerprintOf(path("volume"))],
      [undefined, ""],
    );
    mock.method(fs.promises, "stat", () => Promise.reject(Object.assign(new Error(), { code: "ESTALE" })));
    syncBuiltinESMExports();
    assert.ok(await fingerprintOf(path("volume")));
  });
});
