import assert from "node:assert/strict";
import type { Command } from "commander";
import { fullName, loadCommand } from "../../src/command.ts";
import { makeProgram } from "../../src/program.ts";

async function leavesOf(command: Command): Promise<Command[]> {
  const children = await Promise.all(command.commands.map(loadCommand));
  return children.length === 0 ? [command] : (await Promise.all(children.map(leavesOf))).flat();
}

describe("the option --environment", () => {
  it("exists on every command for a stack or its services, jobs or volumes", async () => {
    const isAboutStack = (command: Command) =>
      /^creel (up|down|stack|env|plan up|port-forward)\b/.test(fullName(command)) ||
      command.registeredArguments.some((each) => /^(stack|service|job|volume)\b/.test(each.name()));
    const without = (await leavesOf(makeProgram()))
      .filter(isAboutStack)
      .filter(({ options }) => !options.some(({ long }) => long === "--environment"));
    // This command takes its stack and files explicitly.
    assert.deepEqual(without.map(fullName), ["creel stack deploy"]);
  });
});
