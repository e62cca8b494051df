import type { RunInstruction } from "../parse/types.ts";
import { withShell } from "./metadata.ts";
import { planMounts } from "./mounts.ts";
import { absolute } from "./paths.ts";
import type { StageState } from "./stage-state.ts";
import { type RunStep, SCRIPT_DIRECTORY } from "./types.ts";

/** Plans `RUN`, and records its history entry. */
export function planRun(state: StageState, instruction: RunInstruction, trigger: boolean): RunStep {
  const { lines, network, security, devices } = instruction;
  if (devices.length > 0) {
    throw state.scope.error(
      "RUN --device is not supported: this engine has no CDI devices for builds",
      lines,
    );
  }
  const { line, script } = commandLine(instruction);
  const command = withShell(state, { arguments: line, shell: instruction.command.shell });
  const mounts = planMounts(state, instruction);
  const environment = [...state.variables].map(([name, value]) => `${name}=${value}`);
  const agent = mounts.find(({ type }) => type === "ssh");
  if (agent && !state.variables.has("SSH_AUTH_SOCK")) environment.push(`SSH_AUTH_SOCK=${agent.target}`);
  const step: RunStep = {
    kind: "run",
    name: state.nextName(shownCommand(state, instruction), trigger),
    lines,
    noCache: state.selected.noCache,
    arguments: command,
    environment,
    workingDirectory: absolute("/", state.image.config.WorkingDir),
    user: state.image.config.User,
    network: network === "none" || network === "host" ? network : "",
    ...(security === "insecure" && { insecure: true }),
    mounts,
    script,
  };
  state.record(`RUN ${[...shownArguments(state), ...command].join(" ")} # buildkit`, step);
  return step;
}

/**
 * Combines the command with its here-documents, which become an executable script, the shell's command
 * string, or inline here-documents for the shell.
 */
function commandLine({ command }: RunInstruction): { line: string[]; script: RunStep["script"] } {
  const { heredocs } = command;
  const [first] = heredocs;
  if (!first) return { line: command.arguments, script: undefined };
  if (!command.script) {
    const documents = heredocs.map(({ name, content }) => `\n${content}${name}`);
    return { line: [command.arguments.join(" ") + documents.join("")], script: undefined };
  }
  if (!first.content.startsWith("#!")) return { line: [first.content], script: undefined };
  return {
    line: [SCRIPT_DIRECTORY + first.name],
    script: { name: first.name, content: first.content },
  };
}

/** The build arguments as the history shows them before the command: `|1 VERSION=2`. */
function shownArguments(state: StageState): string[] {
  const values = [...state.args].map(
    ([name, value]) => `${name}=${state.variables.get(name) ?? value ?? ""}`,
  );
  return values.length > 0 ? [`|${values.length}`, ...values] : [];
}

/** The instruction for the step's name: known variables are replaced, others stay for the shell. */
function shownCommand(state: StageState, instruction: RunInstruction): string {
  const secrets = new Set(instruction.mounts.map(({ options }) => options.env));
  const text = state.scope.words.expandKnown(instruction.original, (name) =>
    secrets.has(name) ? "****" : state.lookup(name),
  );
  const [script] = instruction.command.heredocs;
  if (!instruction.command.script || !script) return upperCaseName(text);
  const [first = "", ...more] = script.content.trim().split(/\r?\n/);
  return `${upperCaseName(text)} (${first}${more.length > 0 ? "..." : ""})`;
}

/** Upper-cases the keyword: `run make` becomes `RUN make`. */
export function upperCaseName(text: string): string {
  return text.replace(/^\S+/, (name) => name.toUpperCase());
}
