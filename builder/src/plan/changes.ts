import { invalid, messageOf } from "@creel/shared";
import { isKeyword, parseInstruction } from "../parse/instructions/mod.ts";
import { Lines } from "../parse/text/lines.ts";
import { StatementReader } from "../parse/text/statements.ts";
import type { FromInstruction, Instruction } from "../parse/types.ts";
import type { ImageConfig } from "./image.ts";
import { shellForm } from "./metadata.ts";
import { absolute } from "./paths.ts";
import { exposedPorts } from "./ports.ts";
import { splitVariable } from "./stage-state.ts";
import { Words } from "./words.ts";

const ESCAPE = "\\";
const ALLOWED = /^(CMD|ENTRYPOINT|ENV|EXPOSE|HEALTHCHECK|LABEL|ONBUILD|STOPSIGNAL|USER|VOLUME|WORKDIR)$/;

/** Applies the Dockerfile instructions of `commit --change` and `import --change` to the configuration of an image. */
export function applyChanges(config: ImageConfig, changes: string[]): ImageConfig {
  let changed = config;
  for (const change of changes) {
    asParameter(() => {
      const reader = new StatementReader(new Lines(change), ESCAPE);
      for (let statement = reader.next(); statement !== undefined; statement = reader.next()) {
        const name = statement.keyword.toUpperCase();
        if (!ALLOWED.test(name)) throw new Error(`${name} is not a valid change command`);
        // as with dockerd, a trigger that this builder does not know fails only a build that runs it
        const trigger = name === "ONBUILD" ? /\S+/.exec(statement.rest)?.[0] : undefined;
        const set =
          trigger && !isKeyword(trigger)
            ? { OnBuild: [...changed.OnBuild, statement.rest] }
            : changeOf(changed, parseInstruction(statement, ESCAPE));
        changed = { ...changed, ...set };
      }
    });
  }
  return changed;
}

/** The ports that a request's `80`, `53/udp` or `8000-8003` exposes. */
export function portsOf(word: string): string[] {
  return asParameter(() => exposedPorts(word));
}

function asParameter<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw invalid(messageOf(error), error);
  }
}

/** Merges `variables` into `env`. An existing variable keeps its position. */
export function withVariables(env: string[], variables: string[]): string[] {
  return [...new Map([...env, ...variables].map((entry) => [splitVariable(entry)[0], entry])).values()];
}

function changeOf(config: ImageConfig, instruction: Instruction | FromInstruction): Partial<ImageConfig> {
  const words = new Words(ESCAPE);
  const variables = new Map(config.Env.map(splitVariable));
  const lookup = (name: string) => variables.get(name);
  const expand = (word: string) => {
    const expanded = words.expand(word, lookup);
    if (expanded === "") throw new Error(`${instruction.name} specified can not be an empty string`);
    return expanded;
  };
  switch (instruction.name) {
    case "ENV":
    case "LABEL": {
      const pairs = instruction.pairs.map(
        ({ key, value }) => [expand(key), words.expand(value, lookup)] as const,
      );
      return instruction.name === "LABEL"
        ? { Labels: { ...config.Labels, ...Object.fromEntries(pairs) } }
        : {
            Env: withVariables(
              config.Env,
              pairs.map(([name, value]) => `${name}=${value}`),
            ),
          };
    }
    case "CMD":
    case "ENTRYPOINT": {
      const { shell, arguments: given } = instruction.command;
      const command = !shell ? given : given.join("") === "" ? [] : shellForm(config.Shell, given);
      return instruction.name === "CMD" ? { Cmd: command } : { Entrypoint: command };
    }
    case "EXPOSE": {
      const ports = instruction.values
        .flatMap((word) => words.expandWords(word, lookup))
        .flatMap(exposedPorts);
      return { ExposedPorts: [...new Set([...config.ExposedPorts, ...ports])] };
    }
    case "VOLUME":
      return { Volumes: [...config.Volumes, ...instruction.values.map(expand)] };
    case "WORKDIR":
      return { WorkingDir: absolute(config.WorkingDir, expand(instruction.value)) };
    case "USER":
      return { User: expand(instruction.value) };
    case "STOPSIGNAL":
      return { StopSignal: expand(instruction.value) };
    case "HEALTHCHECK":
      return { Healthcheck: instruction.healthcheck };
    case "ONBUILD":
      return { OnBuild: [...config.OnBuild, instruction.expression] };
    default:
      return {};
  }
}
