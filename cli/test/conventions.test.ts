import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join, sep } from "node:path";
import type { Command, Option } from "commander";
import { fullName, loadCommand, subcommand } from "../src/command.ts";
import { stackOf } from "../src/commands/preview/names.ts";
import { EQUIVALENTS } from "../src/conventions/compose-verbs.ts";
import { makeProgram } from "../src/program.ts";

const list = (text: string): string[] => text.split(/,\s+/);

/** The commands that print no report, by name or path. Any other command must offer JSON. */
const NO_REPORT = [
  // they change something, and print at most progress or a name
  ...list(`ack, add, adopt, build, cancel, commit, connect, cp, create, disable, disconnect, enable, grant, import, init, install, join,
    kill, leave, load, login, logout, maintenance, move, password, pause, prune, publish, pull, push, reboot, recover, rename, renew,
    restart, restore, resume, revoke, rm, rmi, rotate, set, set-address, silence, start, stop, tag, undo, unlock, unpause, unpublish,
    update, upgrade, use, wait, cluster up, cluster down, failover promote, lab up, lab down`),
  // they print a container's output, a file or a credential
  ...list(
    `attach, exec, run, logs, export, save, ca, invite, join-token, unlock-key, completion, dial-stdio, route convert, cluster backup`,
  ),
  // interactive commands, help and hints
  ...list("dashboard open, port-forward, help, __complete, deploy, rollback"),
  ...[...EQUIVALENTS.keys()].map((verb) => `compose ${verb}`),
];

/** From Docker Compose's reference, without `--dry-run`, `config --environment` and `config --models`. */
const COMPOSE_OPTIONS = {
  up: `--abort-on-container-exit --abort-on-container-failure --always-recreate-deps --attach --attach-dependencies --build -d --detach
    --exit-code-from --force-recreate --menu --no-attach --no-build --no-color --no-deps --no-log-prefix --no-recreate --no-start --pull
    --quiet-build --quiet-pull --remove-orphans -V --renew-anon-volumes --scale -t --timeout --timestamps --wait --wait-timeout -w --watch -y --yes`,
  down: "--remove-orphans --rmi -t --timeout -v --volumes",
  ps: "-a --all --filter --format --no-trunc --orphans -q --quiet --services --status",
  logs: "-f --follow --index --no-color --no-log-prefix --since -n --tail -t --timestamps --until",
  exec: "-d --detach -e --env --index -T --no-tty --privileged -u --user -w --workdir",
  run: `--build --cap-add --cap-drop -d --detach --entrypoint -e --env --env-from-file -i --interactive -l --label --name --no-deps -T --no-tty
    --publish --pull -q --quiet --quiet-build --quiet-pull --remove-orphans --rm -P --service-ports --use-aliases -u --user -v --volume -w --workdir`,
  stop: "-t --timeout",
  start: "--wait --wait-timeout",
  restart: "--no-deps -t --timeout",
  cp: "--all -a --archive -L --follow-link --index",
  scale: "--no-deps",
  stats: "-a --all --format --no-stream --no-trunc",
  config: `--format --hash --images --lock-image-digests --networks --no-consistency --no-env-resolution --no-interpolate --no-normalize
    --no-path-resolution -o --output --profiles -q --quiet --resolve-image-digests --services --variables --volumes`,
  ls: "-a --all --filter --format -q --quiet",
  version: "-f --format --short",
};
const OTHER_COMPOSE_COMMANDS =
  list(`attach, bridge, build, commit, create, events, export, images, kill, pause, port, publish, pull,
  push, rm, top, unpause, volumes, wait, watch`);

async function leaves(command: Command = makeProgram()): Promise<Command[]> {
  const { commands } = await loadCommand(command);
  return commands.length === 0 ? [command] : (await Promise.all(commands.map((each) => leaves(each)))).flat();
}

const pathOf = (command: Command): string => fullName(command).slice("creel ".length);
const optionOf = (command: Command | undefined, flag: string): Option | undefined =>
  command?.options.find(({ long, short }) => long === flag || short === flag);

describe("the conventions of all commands", () => {
  let all: Command[];
  const at = (path: string): Command =>
    all.find((each) => pathOf(each) === path) ?? assert.fail(`no command ${path}`);
  const assertNone = (isWrong: (command: Command) => unknown): void =>
    assert.deepEqual(all.filter(isWrong).map(pathOf), []);
  beforeEach(async () => {
    all = await leaves();
  });

  it("list each command under a task, with the everyday ones on the first screen", () => {
    const program = makeProgram({ getOutHelpWidth: () => 80 });
    for (const command of program.createHelp().visibleCommands(program))
      assert.ok(command.helpGroup(), `add ${command.name()} to help-groups.ts`);
    const lines = program.helpInformation().split("\n");
    for (const name of ["up", "down", "status", "logs", "exec", "restart"])
      assert.ok(
        lines.slice(0, 24).some((line) => line.startsWith(`  ${name} `)),
        name,
      );
    assert.deepEqual(lines.filter((line) => /^\S.*:$/.test(line)).slice(-2), [
      "Single container commands:",
      "Options:",
    ]);
  });

  it("give every report --json and --format", () => {
    assertNone((command) => {
      const isReport = !NO_REPORT.includes(command.name()) && !NO_REPORT.includes(pathOf(command));
      const flags = ["--json", "--format"].filter((flag) => optionOf(command, flag));
      return (isReport || flags.length > 0) && flags.length < 2 && pathOf(command) !== "alert add";
    });
  });

  it("pass either spelling on to the option that the command reads", () => {
    at("status").parseOptions(["--format", "json"]);
    assert.equal(at("status").opts().json, true);
    at("route ls").parseOptions(["--json"]);
    assert.equal(at("route ls").opts().format, "json");
  });

  it("give --dry-run to whatever has a plan", () => {
    const planned = all.map(pathOf).flatMap((path) => /^plan (?!failure)(.*)/.exec(path)?.[1] ?? []);
    assert.ok(planned.includes("service update"));
    const others = list(
      "down, scale, stack deploy, stack rollback, stack rm, node retire, cluster rebalance",
    );
    for (const path of [...planned, ...others]) assert.ok(optionOf(at(path), "--dry-run"), path);
    assertNone((command) => optionOf(command, "--dry-run") && !optionOf(command, "--json"));
  });

  it("accept --project-name for --project", () => {
    assertNone((command) => {
      command.parseOptions(["--project-name", "shop"]);
      return optionOf(command, "--project") && command.opts().project !== "shop";
    });
  });

  it("know every command and option of Docker Compose", () => {
    for (const [verb, flags] of Object.entries(COMPOSE_OPTIONS))
      for (const flag of flags.split(/\s+/))
        assert.ok(optionOf(at(`compose ${verb}`), flag), `${verb} ${flag}`);
    for (const verb of OTHER_COMPOSE_COMMANDS) assert.match(at(`compose ${verb}`).summary(), /creel \w+/);
  });

  it("let every input file be stdin", () => {
    // init writes the path into creel.yaml
    assertNone(
      (command) =>
        pathOf(command) !== "init" &&
        command.options.some(
          ({ long = "", description }) => long.endsWith("-file") && !description.endsWith("- reads stdin"),
        ),
    );
    const cwd = join(import.meta.dirname, "../src/commands");
    // these read directory trees, system files and TLS files
    const exempt = /^(build\/|doctor\/|container\/cp\/|cluster\/reboot|context\/contexts)/;
    const direct = globSync("**/*.ts", { cwd })
      .filter((file) => !exempt.test(file.replaceAll(sep, "/")))
      .filter((file) =>
        /\b(readFile|readFileSync|createReadStream)\(/.test(readFileSync(join(cwd, file), "utf8")),
      );
    assert.deepEqual(direct, [], "read files with options/files.ts");
  });

  it("give every ls -q, and let rm take several names", () => {
    assertNone((command) => command.name() === "ls" && !optionOf(command, "-q"));
    assertNone(
      (command) =>
        command.parent &&
        subcommand(command.parent, "rm") === command &&
        pathOf(command) !== "compose rm" &&
        !command.registeredArguments[0]?.variadic,
    );
  });

  it("keep the old names of renamed commands", () => {
    const flags = (path: string): string[] => at(path).options.map((option) => option.flags);
    for (const verb of ["up", "ls", "down"]) assert.deepEqual(flags(`cluster ${verb}`), flags(`lab ${verb}`));
    assert.deepEqual(flags("preview update"), flags("preview settings"));
  });
});

describe("the names of previews", () => {
  const previews = [
    { Name: "pr-1", Prefix: "shop", Stack: "shop-pr-1" },
    { Name: "pr-1", Prefix: "blog", Stack: "blog-pr-1" },
    { Name: "blog-pr-1", Prefix: "shop", Stack: "shop-blog-pr-1" },
    { Name: "pr-2", Prefix: "blog", Stack: "blog-pr-2" },
  ];

  it("mean the same preview in rm as in ls -q", () => {
    for (const { Stack } of previews) assert.equal(stackOf(previews, undefined, Stack), Stack);
    assert.equal(stackOf(previews, "shop-", "pr-1"), "shop-pr-1");
  });

  it("never select another project's preview", () => {
    assert.throws(() => stackOf(previews, "shop-", "blog-pr-1"), /could mean/);
    for (const own of ["shop-", undefined])
      assert.throws(() => stackOf(previews, own, "pr-2"), /stack name \(blog-pr-2\)/);
  });
});
