import { spawnSync } from "node:child_process";
import { beginRun } from "../lab/test-run.ts";
import { asRoot } from "../setup/sudo.mjs";
import { node } from "./commands.ts";

/** When this process exits, also after Ctrl-C, stops the stages that it starts from now on, and removes their labs. */
export function cleanUpAtExit(): void {
  // Without the run's variable, so that it does not kill itself.
  const env = { ...process.env };
  const run = beginRun();
  process.on("exit", () => {
    // In its own session, so that a second Ctrl-C leaves no half-removed lab.
    const [program, ...args] = asRoot(["setsid", "--wait", ...node("tools/src/testing/clean-up.ts", run)]);
    if (spawnSync(program, args, { env, stdio: "inherit" }).status !== 0) process.exitCode ||= 1;
  });
}
