import { runCommandLine } from "./command-line.ts";

/** As after SIGPIPE, which Node.js ignores. The command has not finished, so its outcome is unknown. */
const CLOSED_PIPE = 141;

process.stdout.on("error", (error: NodeJS.ErrnoException) =>
  process.exit(error.code === "EPIPE" ? CLOSED_PIPE : 1),
);
void runCommandLine(process.argv.slice(2)).then((status) => {
  if (status !== undefined) process.exitCode = status;
});
