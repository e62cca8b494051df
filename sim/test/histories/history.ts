// A history is a text with one step in each line. The simulation's README lists the steps.

/** Such as `alice: creel service scale web=2 &`. */
export interface Step {
  /** A user, a node, `leader`, `registry`, `clock` or `cluster`. */
  actor: string;
  words: string[];
  /** The next step begins without waiting for this one. */
  isBackground: boolean;
}

/** Reads a history. Lines that begin with `#` are comments, and single quotes work as in a shell. */
export function parseHistory(text: string): Step[] {
  return text
    .split("\n")
    .filter((line) => !/^\s*(#|$)/.test(line))
    .map((line) => {
      const [actor = "", ...words] = (line.match(/(?:[^\s']|'[^']*')+/g) ?? []).map((word) =>
        word.replaceAll("'", ""),
      );
      const isBackground = words.at(-1) === "&";
      return {
        actor: actor.replace(/:$/, ""),
        words: isBackground ? words.slice(0, -1) : words,
        isBackground,
      };
    });
}

export function formatStep({ actor, words, isBackground }: Step): string {
  const quoted = words.map((word) => (/[\s"{[$]/.test(word) ? `'${word}'` : word));
  return `${actor}: ${quoted.join(" ")}${isBackground ? " &" : ""}`;
}

export const formatHistory = (steps: Step[]): string => steps.map(formatStep).join("\n");

/** Splits `KEY=VALUE` at its first `=`. */
export function splitPair(word: string): [key: string, value: string] {
  const [key = "", value = ""] = word.split(/=(.*)/s);
  return [key, value];
}

/** Whether the step is one of these commands or requests, such as `service update`. */
export function isCommand({ words }: Step, ...commands: string[]): boolean {
  return commands.some((command) => `${words.slice(1).join(" ")} `.startsWith(`${command} `));
}

/** The options of a command. Histories write each as one word, `--name` or `--name=value`. */
export function optionsOf({ words }: Step): Map<string, string> {
  return new Map(words.filter((word) => word.startsWith("--")).map((word) => splitPair(word.slice(2))));
}

/** Whether the command accepts the loss with this name. */
export const accepts = ({ words }: Step, loss: string): boolean => words.includes(`--accept-loss=${loss}`);

/** The arguments of a command, without its name and options. */
export function argumentsOf(step: Step): string[] {
  return step.words.slice(isCommand(step, "up", "down") ? 2 : 3).filter((word) => !word.startsWith("--"));
}
