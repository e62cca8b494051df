import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import type { Command } from "commander";
import { loadCommand } from "../src/command.ts";
import { makeProgram } from "../src/program.ts";

/** The commands that docs/reference/cli.md names as missing. */
const MISSING = ["checkpoint", "manifest", "trust", "volume update"];

describe("creel's help compared with docker's", () => {
  // Without a daemon docker lists everything. Its build is not that of a plugin.
  const env = {
    ...process.env,
    DOCKER_HOST: "unix:///nonexistent",
    DOCKER_CONFIG: "/nonexistent",
    DOCKER_BUILDKIT: "0",
  };
  const optionsIn = (help: string) =>
    [...help.matchAll(/^ {2}(?: {4}(?=--)|(?=-))((?:-[\w-]+, )*--[\w-]+)(.*)/gm)]
      // docker 20 could deploy to Kubernetes
      .filter(([line]) => !/kube|orchestrator|--namespace|--all-namespaces/i.test(line))
      .flatMap(([, flags]) => flags!.split(", "));

  /** The entries in docker's help for a command and its subcommands that creel lacks. */
  async function lacking(command: Command, path: string[], seen: string[]): Promise<string[]> {
    const theirs = execFileSync("docker", [...path, "--help"], { env, encoding: "utf8", stdio: "pipe" });
    const ours = optionsIn((await loadCommand(command)).helpInformation());
    seen.push(...optionsIn(theirs));
    const aliases = (/^Aliases:\n +(.*)/m.exec(theirs)?.[1] ?? "")
      .split(", ")
      .map((alias) => alias.split(" ").slice(1));
    const found = [
      ...optionsIn(theirs).filter((flag) => !ours.includes(flag)),
      ...aliases
        .filter((words) => words.length > 1 && words.slice(0, -1).join() === path.slice(0, -1).join())
        .map((words) => words.at(-1)!)
        .filter((name) => ![command.name(), ...command.aliases()].includes(name)),
    ].map((word) => [...path, word].join(" "));
    for (const [, list] of theirs.matchAll(/Commands:\n((?: {2}.*\n)+)/g))
      for (const [, name] of list!.matchAll(/^ {2}([\w-]+) /gm)) {
        const child = command.commands.find((each) => [each.name(), ...each.aliases()].includes(name!));
        const words = [...path, name!];
        // In creel, the shells are arguments instead of subcommands.
        if (name === "completion") continue;
        if (child) found.push(...(await lacking(child, words, seen)));
        else if (!MISSING.includes(words.join(" "))) found.push(words.join(" "));
      }
    return found;
  }

  it("has each command, alias and option", async () => {
    const seen: string[] = [];
    assert.deepEqual(await lacking(makeProgram(), [], seen), []);
    assert.ok(seen.length > 1000, `${seen.length} options were compared`);
  });
});
