import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import type { Command } from "commander";
import { type Bind, examples } from "../command.ts";
import { DEFAULT } from "../config/contexts.ts";
import type { Context } from "../context.ts";
import type { InitOptions } from "../init/answers.ts";
import { planInit } from "../init/plan.ts";
import { prompt } from "../prompt.ts";
import { contextName } from "../rest/host.ts";
import { collectFiles } from "./stack/files.ts";

/** `creel init` */
export function init(command: Command, bind: Bind): void {
  command
    .option("--hostname <name>", "host name of production")
    .option("--service <name>", "service that answers there (default: the one with a port for HTTP)")
    .option("--port <number>", "port on which it listens (default: from the compose file or Dockerfile)")
    .option("--stack <name>", "name of production's stack (default: as for creel up)")
    .option("--context <name>", "context of production's cluster (default: the one in use)")
    .option("--staging-hostname <name>", "add a staging environment with this host name")
    .option("--preview-domain <domain>", "add previews of branches, at NAME.DOMAIN")
    .option(
      "--staging-context <name>",
      "context of the cluster for staging and previews (default: production's)",
    )
    .option("--ci <name>", "write a workflow: github, gitlab or none (default: as the repository suggests)")
    .option("--branch <name>", "branch that goes to production (default: the repository's main one)")
    .option(
      "-f, --file <path>",
      "compose file of the environments (default: compose.yaml, compose.prod.yaml)",
      collectFiles,
    )
    .option("-y, --yes", "ask nothing: take the default for each option that is left out")
    .action(bind(run));
  examples(
    command,
    "creel init",
    "creel init -y --hostname shop.example.com --preview-domain preview.example.com --ci github",
  );
}

async function run(
  { globalOptions, print }: Context,
  { yes, ...o }: InitOptions & { yes?: boolean },
): Promise<void> {
  const selected = contextName(globalOptions);
  const ask = process.stdin.isTTY && !yes ? askLast : undefined;
  const { files, kept, notes, steps } = await planInit(
    process.cwd(),
    o,
    selected === DEFAULT ? undefined : selected,
    ask,
  );
  for (const path of kept) print(`Kept ${path}, which exists`);
  for (const [path, text] of files) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { flag: "wx" });
    print(`Wrote ${path}`);
  }
  for (const note of notes) print(note);
  if (steps.length > 0) print("\nWhat is left to do:");
  for (const line of steps.flatMap((step, i) => `\n${i + 1}. ${step}`.split("\n"))) print(line);
}

/** A terminal can redraw only a question of one line. */
function askLast(text: string): Promise<string> {
  const start = text.lastIndexOf("\n") + 1;
  process.stderr.write(text.slice(0, start));
  return prompt(text.slice(start));
}
