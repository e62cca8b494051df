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
    .option("--hostname <name>", "production hostname")
    .option("--service <name>", "service to route the hostname to (default: the one with an HTTP port)")
    .option("--port <number>", "port the service listens on (default: from the Compose file or Dockerfile)")
    .option(
      "--publish <ports>",
      "ports that stay public, such as app:22,mail, or none (default: those of compose.prod.yaml; without a hostname, the site's)",
    )
    .option("--stack <name>", "production stack name (default: the project name)")
    .option("--context <name>", "context of the production cluster (default: the current context)")
    .option("--staging-hostname <name>", "add a staging environment with this hostname")
    .option("--preview-domain <domain>", "add branch previews at NAME.DOMAIN")
    .option("--staging-context <name>", "context for staging and previews (default: same as production)")
    .option("--ci <name>", "CI workflow to generate: github, gitlab or none (default: detected)")
    .option("--branch <name>", "branch to deploy to production (default: the repository's default branch)")
    .option(
      "-f, --file <path>",
      "Compose file to reference in creel.yaml (default: compose.yaml, compose.prod.yaml)",
      collectFiles,
    )
    .option("-y, --yes", "accept the defaults without prompting")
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
  const prompter = process.stdin.isTTY && !yes ? promptMultiline : undefined;
  const { files, kept, notes, steps } = await planInit(
    process.cwd(),
    o,
    selected === DEFAULT ? undefined : selected,
    prompter,
  );
  for (const path of kept) print(`Kept ${path} (already exists)`);
  for (const [path, text] of files) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text, { flag: "wx" });
    print(`Wrote ${path}`);
  }
  for (const note of notes) print(note);
  if (steps.length > 0) print("\nNext steps:");
  for (const line of steps.flatMap((step, i) => `\n${i + 1}. ${step}`.split("\n"))) print(line);
}

/** Prints the leading lines and prompts with the last one, because the terminal can redraw only a single-line prompt. */
function promptMultiline(text: string): Promise<string> {
  const start = text.lastIndexOf("\n") + 1;
  process.stderr.write(text.slice(0, start));
  return prompt(text.slice(start));
}
