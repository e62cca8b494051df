import { program } from "../src/clients/cli.ts";

/** Runs a program on the host, and throws an error with its output if it fails. */
export function must(command: string, ...args: string[]): void {
  const { code, stdout, stderr } = program(command, args);
  if (code !== 0) throw new Error(`${command} ${args.join(" ")}: exit ${code}: ${stdout}${stderr}`);
}
