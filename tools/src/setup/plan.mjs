import { SetupError } from "./checkout.mjs";

/**
 * What a command needs beyond the npm dependencies and the client, which all commands need.
 * @typedef {object} Plan
 * @property {boolean} [server] Needs Linux, Rust and a C compiler, and bundles creeld.
 * @property {boolean} [root]
 * @property {"dev" | "release" | "any"} [profile] Compiles with this cargo profile. `any` is `release` if that is up to date, else `dev`.
 * @property {string[]} [testPackages] Installs what tools/test.ts needs with these arguments.
 * @property {string} [program] Runs afterwards on the pinned Node, with the command's arguments.
 */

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
      return { server: true, root: true, profile: "any", program };
    case "test": {
      if (args.includes("--unit") || args.includes("--list")) return { program };
      const profile = args.includes("--long") ? "release" : "dev";
      return { server: true, root: true, profile, testPackages: args, program };
    }
    case "acceptance": {
      const testPackages = ["--long", "acceptance"];
      return { server: true, root: true, profile: "dev", testPackages, program: "e2e/acceptance/main.ts" };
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
    case "package-client":
      return { program };
    default:
      throw new SetupError(`setup has no command "${command}": npm run lists the scripts`);
  }
}
