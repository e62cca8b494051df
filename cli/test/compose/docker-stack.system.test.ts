import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { loadStack } from "../../src/compose/load.ts";
import { Recorder } from "./recorder.ts";

const root = join(import.meta.dirname, "../../..");
const stack = (name: string) => join(root, "e2e/stacks/keys", name);
const ENV = { FROM_OUTSIDE: "yes", TAG: "2" };
/** The managers fill in the ids, and docker 28.2 drops OomScoreAdj silently. */
const UNCOMPARED = ["SecretID", "ConfigID", "OomScoreAdj"];

/** Removes empty values: docker sends them, creel omits them. */
function stripped(value: unknown): unknown {
  if (Array.isArray(value)) {
    const items = value.map(stripped).filter((item) => item !== undefined) as { Target?: string }[];
    // when files are merged, docker sorts mounts and creel keeps their order
    if (items.every((item) => item.Target !== undefined))
      items.sort((a, b) => (a.Target! < b.Target! ? -1 : 1));
    return filled(items);
  }
  if (typeof value !== "object" || value === null) return value || undefined;
  const entries = Object.entries(value)
    .map(([key, inner]): [string, unknown] => [key, stripped(inner)])
    .filter(([key, inner]) => inner !== undefined && !UNCOMPARED.includes(key))
    .sort(([a], [b]) => (a < b ? -1 : 1));
  return filled(Object.fromEntries(entries));
}
const filled = (value: object) => (Object.keys(value).length > 0 ? value : undefined);

/** Creel's specs for the files, by the request with which docker creates each object. */
function convert(files: string[]): Record<string, unknown> {
  const specs = stackSpecs(
    "shop",
    loadStack(files, { read: (path) => readFileSync(path), env: ENV, folder: root }),
  );
  const kinds = ["networks", "secrets", "configs", "services"] as const;
  return Object.fromEntries(
    kinds.flatMap((kind) => specs[kind].map((spec) => [`/${kind}/create ${spec.Name}`, spec])),
  );
}

describe("docker stack and creel with compose files", () => {
  let dir = "";
  let recorder: Recorder;
  before(async () => {
    dir = mkdtempSync(join(tmpdir(), "ce-compose-"));
    recorder = await Recorder.listen(dir);
  });
  afterEach(() => void recorder.take());
  after(() => {
    recorder?.close();
    rmSync(dir, { recursive: true, force: true });
  });

  async function run(program: string, ...args: string[]): Promise<string> {
    const env = { ...ENV, PATH: process.env.PATH, DOCKER_CONFIG: dir };
    return (
      await promisify(execFile)(program, ["-H", `unix://${recorder.socket}`, "stack", ...args], { env })
    ).stdout;
  }

  async function dockerRequests(files: string[]): Promise<Record<string, unknown>> {
    await run("docker", "deploy", "--detach", ...files.flatMap((file) => ["-c", file]), "shop");
    return Object.fromEntries(recorder.take().map(({ path, body }) => [`${path} ${body.Name}`, body]));
  }

  for (const files of [["every-key.yaml"], ["every-key.yaml", "every-key.over.yaml"]]) {
    it(`produce the same specs: ${files.join(" and ")}`, async () => {
      const wanted = await dockerRequests(files.map(stack));
      assert.ok(Object.keys(wanted).length >= 11);
      assert.deepEqual(stripped(convert(files.map(stack))), stripped(wanted));
    });
  }

  it("both deploy the same stack from the configuration that creel prints", async () => {
    const config = (file: string) => run(join(root, "bin/creel"), "config", "-c", file);
    const printed = join(dir, "printed.yaml");
    writeFileSync(printed, await config(stack("every-key.yaml")));
    assert.equal(await config(printed), readFileSync(printed, "utf8"));
    const wanted = convert([stack("every-key.yaml")]);
    assert.deepEqual(convert([printed]), wanted);
    assert.deepEqual(Object.keys(await dockerRequests([printed])), Object.keys(wanted).sort());
  });
});
