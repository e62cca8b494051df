import { constants } from "node:os";
import type { Command, Instruction } from "../parse/types.ts";
import { duration, plainList, quoteList } from "../values/go-format.ts";
import { exposedPorts } from "./ports.ts";
import type { StageState } from "./stage-state.ts";

type MetadataInstruction = Exclude<Instruction, { name: "RUN" | "COPY" | "ADD" | "WORKDIR" }>;

/** Applies an instruction that changes only the image's configuration, and records its history entry. */
export function applyMetadata(state: StageState, instruction: MetadataInstruction): void {
  const text = configure(state, instruction);
  if (text !== undefined) state.record(text);
}

/** Changes the configuration. Returns the text for the history. */
function configure(state: StageState, instruction: MetadataInstruction): string | undefined {
  const { config } = state.image;
  const { lines } = instruction;
  switch (instruction.name) {
    case "ENV":
    case "LABEL": {
      const pairs = instruction.pairs.map(({ key, value }) => ({
        key: state.expand(key, instruction),
        value: state.expand(value, instruction),
      }));
      if (instruction.name === "LABEL") {
        // defined, not assigned: a label may be named __proto__
        for (const { key, value } of pairs)
          Object.defineProperty(config.Labels, key, {
            value,
            enumerable: true,
            configurable: true,
            writable: true,
          });
      } else {
        for (const { key, value } of pairs) state.setEnv(key, value);
      }
      const text = pairs.map(({ key, value }) => ` ${key}=${value}`).join("");
      return `${instruction.name}${text}`;
    }
    case "ARG":
      return `ARG ${instruction.args.map((arg) => declare(state, arg, instruction)).join(" ")}`;
    case "CMD": {
      const Cmd = withShell(state, instruction.command);
      state.hasOwnCmd = true;
      state.configure({ Cmd, ArgsEscaped: true });
      return `CMD ${quoteList(Cmd)}`;
    }
    case "ENTRYPOINT": {
      const Entrypoint = withShell(state, instruction.command);
      state.configure({ Entrypoint, ...(!state.hasOwnCmd && { Cmd: [] }) });
      return `ENTRYPOINT ${quoteList(Entrypoint)}`;
    }
    case "SHELL":
      state.configure({ Shell: instruction.shell });
      return `SHELL ${plainList(instruction.shell)}`;
    case "USER": {
      const User = state.expand(instruction.value, instruction);
      state.configure({ User });
      return `USER ${User}`;
    }
    case "STOPSIGNAL": {
      const StopSignal = state.expand(instruction.value, instruction);
      if (!isSignal(StopSignal)) throw state.scope.error(`invalid signal: ${StopSignal}`, lines);
      state.configure({ StopSignal });
      return `STOPSIGNAL ${StopSignal}`;
    }
    case "MAINTAINER":
      state.image = { ...state.image, author: instruction.value };
      return `MAINTAINER ${instruction.value}`;
    case "EXPOSE": {
      const ports = state.scope.attempt(lines, () =>
        instruction.values
          .flatMap((word) => state.scope.words.expandWords(word, state.lookup))
          .flatMap(exposedPorts),
      );
      state.configure({ ExposedPorts: [...config.ExposedPorts, ...ports] });
      return `EXPOSE ${ports.join(" ")}`;
    }
    case "VOLUME": {
      const volumes = instruction.values.map((word) => state.expand(word, instruction));
      if (volumes.includes("")) throw state.scope.error("VOLUME specified can not be an empty string", lines);
      state.configure({ Volumes: [...config.Volumes, ...volumes] });
      return `VOLUME ${plainList(volumes)}`;
    }
    case "HEALTHCHECK": {
      const { healthcheck } = instruction;
      const {
        Test,
        Interval = 0,
        Timeout = 0,
        StartPeriod = 0,
        StartInterval = 0,
        Retries = 0,
      } = healthcheck;
      state.configure({ Healthcheck: healthcheck });
      const times = Object.entries({ Interval, Timeout, StartPeriod, StartInterval });
      const fields = [
        `Test:${plainList(Test)}`,
        ...times.map(([name, nanos]) => `${name}:${duration(nanos)}`),
        `Retries:${Retries}`,
      ];
      return `HEALTHCHECK {${fields.join(" ")}}`;
    }
    case "ONBUILD":
      // BuildKit writes no history for it
      state.configure({ OnBuild: [...config.OnBuild, instruction.expression] });
      return undefined;
  }
}

/** Converts a command to an argument list, wrapping the shell form in the stage's shell. */
export function withShell(state: StageState, command: Pick<Command, "arguments" | "shell">): string[] {
  return command.shell ? shellForm(state.image.config.Shell, command.arguments) : command.arguments;
}

/** Wraps these words in an invocation of the image's shell. */
export function shellForm(shell: string[], words: string[]): string[] {
  return [...(shell.length > 0 ? shell : ["/bin/sh", "-c"]), words.join(" ")];
}

/** Declares one argument of `ARG`. Returns its text for the history. */
function declare(
  state: StageState,
  { key, value }: { key: string; value: string | undefined },
  instruction: Instruction,
): string {
  const { buildArgs, classic } = state.scope.options;
  let final = buildArgs[key];
  if (final === undefined)
    final = value === undefined ? state.scope.globals.get(key) : state.expand(value, instruction);
  // the classic builder prefers the image's variable, and shows the default instead of the argument
  if (final !== undefined && !(classic && state.hasEnv(key))) state.variables.set(key, final);
  state.args.set(key, final);
  const shown = classic && key in buildArgs ? value : final;
  return shown === undefined ? key : `${key}=${shown}`;
}

function isSignal(text: string): boolean {
  if (/^\d+$/.test(text)) return Number(text) >= 1 && Number(text) <= 64;
  const name = text.toUpperCase().replace(/^SIG/, "");
  return `SIG${name}` in constants.signals || /^RTM(IN(\+\d{1,2})?|AX(-\d{1,2})?)$/.test(name);
}
