// The entry point of the bundled client. It runs program.cjs, the bundle of ../main.ts, with cached bytecode.
import { join } from "node:path";
import { cacheFile, compileCached } from "./code-cache.ts";

const program = join(__dirname, "program.cjs");
const { run, save } = compileCached(program, cacheFile(program, process.argv.slice(2), process.env));
process.on("exit", (code) => code === 0 && save());
run(require);
