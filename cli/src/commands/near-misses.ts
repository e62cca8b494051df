// Stubs for commands that other tools have and Creel does not.

import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, type DefineCommand, examples, fullName } from "../command.ts";

/** Defines a command that always fails with advice on what to use instead. */
export function instead(example: string, advice: string): DefineCommand {
  return (command: Command, bind: Bind) =>
    void examples(command, example)
      .allowUnknownOption()
      .allowExcessArguments()
      .action(
        bind(() => {
          throw invalid(`${fullName(command)} is not supported: ${advice}`);
        }),
      );
}
