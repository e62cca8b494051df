import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { root } from "../../../tools/src/root.ts";
import { DEADLINE_MS, requireStatus, until } from "../wait.ts";

/** A command's exit code and output. */
export interface Result {
  code: number;
  stdout: string;
  stderr: string;
}

/** A command line bound to one node's daemon. */
export interface Cli {
  /** Runs a command. It is killed once its output matches `killAt`. */
  run(
    args: string[],
    options?: { input?: string | Uint8Array; timeout?: number; killAt?: RegExp },
  ): Promise<Result>;
  /** Runs a command that must succeed, and returns its output without the last newline. */
  ok(...args: string[]): Promise<string>;
  /** Runs a command that must fail, and returns its result. */
  fails(...args: string[]): Promise<Result>;
}

const configDir = mkdtempSync(join(tmpdir(), "ce-docker-"));
process.on("exit", () => rmSync(configDir, { recursive: true, force: true }));

function cli(program: string, prefix: string[], more: NodeJS.ProcessEnv = {}): Cli {
  const run: Cli["run"] = (args, { input, timeout = DEADLINE_MS, killAt } = {}) =>
    new Promise((resolve, reject) => {
      const env = { ...process.env, DOCKER_CONFIG: configDir, DOCKER_CLI_HINTS: "false", ...more };
      const child = spawn(program, [...prefix, ...args], { env, stdio: ["pipe", "pipe", "pipe"] });
      const timer = setTimeout(() => {
        child.kill("SIGKILL");
        reject(
          new Error(
            `${program} ${args.join(" ")}: not ended after ${timeout / 1000} s; its output: ${stdout}${stderr}`,
          ),
        );
      }, timeout);
      let stdout = "";
      let stderr = "";
      child.stdout.on("data", (chunk) => {
        stdout += chunk;
        if (killAt?.test(stdout)) child.kill("SIGKILL");
      });
      child.stderr.on("data", (chunk) => (stderr += chunk));
      child.stdin.on("error", () => {});
      child.stdin.end(input ?? "");
      child.on("error", reject);
      child.on("close", (code, signal) => {
        clearTimeout(timer);
        resolve({ code: code ?? (signal ? 128 : 1), stdout, stderr });
      });
    });
  return {
    run,
    async ok(...args) {
      const result = await run(args);
      requireStatus(result.code, 0, `${program} ${args.join(" ")}: ${result.stdout}${result.stderr}`);
      return result.stdout.trimEnd();
    },
    async fails(...args) {
      const result = await run(args);
      if (result.code === 0)
        throw new Error(`${program} ${args.join(" ")} should fail; it printed: ${result.stdout}`);
      return result;
    },
  };
}

/** The plain docker client, against one node of a lab. */
export function docker(lab: Lab, node = "node1"): Cli {
  return cli("docker", ["-H", `unix://${lab.socket(node)}`]);
}

/** `bin/creel`, against one node of a lab. */
export function creel(lab: Lab, node = "node1"): Cli {
  return cli(join(root, "bin/creel"), ["-H", `unix://${lab.socket(node)}`]);
}

/** The shell completions after these words. Retries until there are some, since completion times out after a second. */
export function completions(lab: Lab, ...words: string[]): Promise<string[]> {
  return until(`completions of ${words.join(" ")}`, async () => {
    const offered = await creel(lab).ok("__complete", "--", "-H", `unix://${lab.socket("node1")}`, ...words);
    return offered !== "" && offered.split("\n");
  });
}

/** `docker` or `creel` against any daemon's socket, with additional environment variables. */
export function cliFor(program: "docker" | "creel", socket: string, env: NodeJS.ProcessEnv): Cli {
  const path = program === "creel" ? join(root, "bin/creel") : program;
  return cli(path, ["-H", `unix://${socket}`], env);
}

/** `docker` or `creel` with the daemon that the environment or a context selects. */
export function cliWith(program: "docker" | "creel", env: NodeJS.ProcessEnv): Cli {
  return cli(program === "creel" ? join(root, "bin/creel") : program, [], env);
}

/** `docker` or `creel` with a configuration folder of its own, and the context of that name if one is given. */
export function cliWithConfig(program: "docker" | "creel", config: string, context?: string): Cli {
  return cliAt(program === "creel" ? join(root, "bin/creel") : program, config, context);
}

/** Like {@link cliWithConfig}, for the client at `path`. */
export function cliAt(path: string, config: string, context?: string): Cli {
  return cli(path, context === undefined ? [] : ["--context", context], { DOCKER_CONFIG: config });
}

/**
 * Any program with additional environment variables. It runs asynchronously, so this process's servers keep
 * responding.
 */
export function cliOf(path: string, env: NodeJS.ProcessEnv): Cli {
  return cli(path, [], env);
}

/** Runs a program of this checkout or of the machine. */
export function program(
  path: string,
  args: string[],
  options: { cwd?: string; env?: NodeJS.ProcessEnv; uid?: number; timeout?: number } = {},
): Result {
  const result = spawnSync(path, args, { encoding: "utf8", cwd: root, timeout: 600_000, ...options });
  if (result.error !== undefined) throw result.error;
  return { code: result.status ?? 128, stdout: result.stdout, stderr: result.stderr };
}
