import assert from "node:assert/strict";
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { cliFor, type Result } from "../../src/clients/cli.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { BuildRecorder, type RecordedBuild } from "../../src/images/build-recorder.ts";
import { randomFrom } from "../../src/random.ts";

const ID = `sha256:${"c".repeat(64)}`;
const LINES = [
  { stream: "Step 1/2 : FROM busybox\n" },
  { stream: " ---> cccccccccccc\n" },
  { stream: "Step 2/2 : RUN make\n" },
  { stream: "\x1b[91mmade\n\x1b[0m" },
  { stream: " ---> Using cache\n" },
  { stream: " ---> cccccccccccc\n" },
  { aux: { ID } },
  { stream: "Successfully built cccccccccccc\n" },
];

describe("what clients send for a build", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-b-"));
  const context = join(dir, "context");
  let recorder: BuildRecorder;
  before(async () => {
    recorder = await BuildRecorder.listen(dir, LINES);
  });
  after(() => {
    recorder.close();
    rmSync(dir, { recursive: true });
  });

  const write = (files: Record<string, string>) => {
    rmSync(context, { recursive: true, force: true });
    for (const [name, text] of Object.entries(files)) {
      mkdirSync(dirname(join(context, name)), { recursive: true });
      writeFileSync(join(context, name), text);
    }
  };
  const env = { DOCKER_BUILDKIT: "0", SET: "from the environment", NO_COLOR: "1" };
  const build = async (
    program: "docker" | "creel",
    args: string[],
    input?: string,
  ): Promise<RecordedBuild & { result: Result }> => {
    const result = await cliFor(program, recorder.socket, env).run(["build", ...args], { input });
    assert.equal(result.code, 0, `${program} build ${args.join(" ")}: ${result.stderr}`);
    return { ...recorder.take(), result };
  };
  /** The names of the files, without directories. */
  const names = ({ files }: RecordedBuild) => [...files.keys()].filter((name) => !name.endsWith("/")).sort();

  it("is the same with creel and docker", async () => {
    write({ Dockerfile: "FROM busybox\n", "src/a": "1", "deploy/prod.Dockerfile": "FROM x\n" });
    const args = [
      ...["-t", "app:1", "-t", "app:2", "--build-arg", "A=1", "--build-arg", "SET", "--build-arg", "UNSET"],
      ...["--label", "l=v", "--target", "test", "--no-cache", "--pull", "--network", "none"],
      ...["--cache-from", "app:0", "--add-host", "db:10.0.0.1", "--memory", "100m", "--memory-swap", "-1"],
      ...["--shm-size", "1m", "--ulimit", "nofile=10:20", "--cpu-shares", "3", "--cpuset-cpus", "0"],
      ...["--cgroup-parent", "/b", "-f", join(context, "deploy/prod.Dockerfile"), context],
    ];
    const [docker, creel] = [await build("docker", args), await build("creel", args)];
    assert.deepEqual(names(creel), names(docker));
    const parameters = ({ query }: RecordedBuild) =>
      [...new Set(query.keys())]
        .filter((name) => !["rm", "version"].includes(name))
        .map((name) => [name, query.getAll(name).map(parsed)] as const)
        .filter(([, values]) => values.some((value) => value !== "0" && value !== 0 && value !== ""))
        .sort();
    assert.deepEqual(parameters(creel), parameters(docker));
  });

  it("leaves out the same files by .dockerignore, with random rules", async () => {
    const seed = Number(process.env.CREEL_TEST_SEED);
    const random = randomFrom(seed);
    const pick = <T>(items: readonly T[]): T => items[random(items.length)]!;
    const words = ["a", "b", "ab", "a.txt", "b.txt", "c.d.e"];
    const path = (parts: readonly string[]) =>
      Array.from({ length: 1 + random(3) }, () => pick(parts)).join("/");
    for (let round = 0; round < 6; round++) {
      const files: Record<string, string> = { Dockerfile: "FROM busybox\n" };
      for (let i = 0; i < 25; i++) files[`${path(words.slice(0, 3))}/${pick(words.slice(3))}`] = "";
      const patterns = [...words, "*", "?", "a*", "*.txt", "**", "[ab]", "[^a]", "c.?.e"];
      const rule = () => pick(["", "", "/", "./", " "]) + path(patterns) + pick(["", "", "/", " "]);
      // docker's classic client does not look for files to include in excluded directories if the rule has wildcards
      const exception = () => `!${path(words)}`;
      const rules = Array.from({ length: 4 }, () => (random(3) === 0 ? exception() : rule()));
      files[".dockerignore"] = `# rules\n\n${rules.join("\n")}\n`;
      write(files);
      const [docker, creel] = [await build("docker", [context]), await build("creel", [context])];
      assert.deepEqual(
        names(creel),
        names(docker),
        `CREEL_TEST_SEED=${seed}, rules: ${JSON.stringify(rules)}`,
      );
    }
  });

  it("creel leaves out the files of a .dockerignore in UTF-16", async () => {
    write({ Dockerfile: "FROM busybox\n", "secret.txt": "", "public.txt": "" });
    writeFileSync(join(context, ".dockerignore"), "\uFEFFsecret.txt\r\n", "utf16le");
    assert.deepEqual(
      names(await build("creel", [context])).filter((name) => name.endsWith(".txt")),
      ["public.txt"],
    );
  });

  it("creel sends nothing if PowerShell's >> has appended a line to .dockerignore", async () => {
    write({
      Dockerfile: "FROM busybox\nCOPY . /\n",
      "secret.env": "KEY=1",
      ".dockerignore": "node_modules\r\n",
    });
    const ignoreFile = join(context, ".dockerignore");
    appendFileSync(ignoreFile, "secret.env\r\n", "utf16le");
    const { code, stderr } = await cliFor("creel", recorder.socket, env).run(["build", context]);
    assert.equal(code, 1);
    assert.match(stderr, /\.dockerignore:2:2: the text contains a NUL character.*save the file as UTF-8/);
    writeFileSync(ignoreFile, "node_modules\r\nsecret.env\r\n");
    assert.deepEqual(names(await build("creel", [context])), [".dockerignore", "Dockerfile"]);
  });

  it("includes a Dockerfile from elsewhere, under the same name each time", async () => {
    write({ a: "1", ".dockerignore": "b\n" });
    const again = () => build("creel", ["-f", "-", context], "FROM busybox\n");
    const { query, files } = await again();
    const name = query.get("dockerfile")!;
    assert.equal(files.get(name), "FROM busybox\n");
    assert.match(files.get(`${name}.dockerignore`)!, /^b\n[\s\S]*\.dockerfile\./);
    assert.equal((await again()).query.get("dockerfile"), name);
  });

  it("is a URL if that is the context, and standard input if it is -", async () => {
    const { query, files } = await build("creel", ["https://git.example.com/app.git#main"]);
    assert.deepEqual([query.get("remote"), files.size], ["https://git.example.com/app.git#main", 0]);
  });

  it("prints all output, or with -q the id alone", async () => {
    write({ Dockerfile: "FROM busybox\n" });
    const { result } = await build("creel", [context]);
    assert.match(result.stdout, /^Step 1\/2 : FROM busybox\n[\s\S]*\nmade\n ---> Using cache\n/);
    const file = join(dir, "id");
    assert.equal((await build("creel", ["-q", "--iidfile", file, context])).result.stdout, `${ID}\n`);
  });

  it("has a line for each step on a terminal", async () => {
    write({ Dockerfile: "FROM busybox\n" });
    const terminal = new Terminal(80, { PATH: process.env.PATH!, TERM: "screen" });
    try {
      const creel = join(root, "bin/creel");
      const { output } = await terminal.run(`${creel} -H unix://${recorder.socket} build ${context}`);
      const steps = /^\[1\/2\] FROM busybox {2}0\.\ds\n\[2\/2\] RUN make {2}cached\nSuccessfully built c+$/m;
      assert.match(output, steps);
      assert.doesNotMatch(output, /--->/);
    } finally {
      terminal.close();
    }
  });

  it("says what is wrong with the context", async () => {
    write({ a: "1" });
    const cli = cliFor("creel", recorder.socket, env);
    for (const [args, message] of [
      [[context], /cannot find the Dockerfile .*Dockerfile: specify it with -f/],
      [[join(context, "a")], /is not a directory/],
      [[join(context, "b")], /the context .* does not exist/],
      [["-f", "-", "-"], /standard input cannot be both/],
    ] as const)
      assert.match((await cli.fails("build", ...args)).stderr, message);
  });
});

function parsed(value: string): unknown {
  try {
    return JSON.parse(value);
  } catch {
    return value;
  }
}
