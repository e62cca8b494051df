import { homedir } from "node:os";
import { join } from "node:path";
import { SetupError } from "./checkout.mjs";
import { rustHomes } from "./sudo.mjs";

/**
 * What a command needs beyond the npm dependencies and the client, which all commands need.
 * @typedef {object} Plan
 * @property {boolean} [server] Needs Linux, Rust and a C compiler, and bundles creeld.
 * @property {string} [root] Runs containers, and says what it uses sudo for.
 * @property {boolean} [maySkip] Continues where containers cannot run.
 * @property {"dev" | "release" | "any" | "demo"} [profile] Compiles with this cargo profile. `any` is `release` if that is up to date,
 *   else `dev`. `demo` is `any` without the programs that the demo does not use.
 * @property {boolean} [finishBuild] Compiles those programs while `program` runs.
 * @property {string[]} [testPackages] Installs what tools/test.ts needs with these arguments.
 * @property {string} [program] Runs afterwards on the pinned Node, with the command's arguments.
 * @property {Record<string, string>} [rootVariables] Runs `program` as root, with these variables.
 */

const FOR_TESTS = "to install Debian packages, and for the tests that need root";

/**
 * Decides what setup does for a command line.
 * @param {string} command
 * @param {string[]} args
 * @returns {Plan}
 */
export function planOf(command, args) {
  const program = `tools/${command}.ts`;
  switch (command) {
    case "start":
      return {
        server: true,
        root: "to run the lab",
        profile: "demo",
        finishBuild: !args.includes("--once"),
        program,
        // The lab's context belongs to the caller.
        rootVariables: { DOCKER_CONFIG: process.env.DOCKER_CONFIG || join(homedir(), ".docker") },
      };
    case "programs":
      return { server: true, profile: "any" };
    case "test": {
      if (args.includes("--unit") || args.includes("--list")) return { program };
      const profile = args.includes("--long") ? "release" : "dev";
      return {
        server: true,
        root: FOR_TESTS,
        maySkip: !args.includes("--no-skip"),
        profile,
        testPackages: args,
        program,
      };
    }
    case "acceptance": {
      const testPackages = ["--long", "acceptance"];
      return {
        server: true,
        root: FOR_TESTS,
        profile: "dev",
        testPackages,
        program: "e2e/acceptance/main.ts",
        rootVariables: rustHomes(),
      };
    }
    case "build":
      return { server: true, profile: "release" };
    case "package":
    case "prepare":
      return { server: true, profile: "release", program };
    case "release":
      // It checks its options before it compiles.
      return { server: true, program };
    case "build-client":
      return {};
    case "generate":
    case "mutation":
    case "package-client":
      return { program };
    default:
      throw new SetupError(`setup has no command "${command}": npm run lists the scripts`);
  }
}
