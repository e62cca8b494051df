import { Command, Option, type ParseOptionsResult } from "commander";

const WITH_VALUE = /^(--[\w-]+|-\w)=(?:(1|t|true)|0|f|false)$/i;

/** A command whose boolean flags accept a value, as docker's do: `--pause=false`, `-t=true`. */
export class DockerCommand extends Command {
  override createCommand(name?: string): Command {
    return new DockerCommand(name);
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    // Only the parser can tell options from arguments, so register each candidate word as a hidden option and let it decide.
    for (const word of args) {
      const [, flag, on] = WITH_VALUE.exec(word) ?? [];
      const option = this.options.find(({ long, short }) => flag && (long === flag || short === flag));
      if (!option || option.required || option.optional || this.options.some(({ long }) => long === word))
        continue;
      const spelling = Object.assign(new Option("--spelling").hideHelp(), { long: word });
      (this.options as Option[]).push(spelling);
      this.on(`option:${spelling.name()}`, () => {
        if (on) this.emit(`option:${option.name()}`);
        else this.setOptionValueWithSource(option.attributeName(), option.negate, "cli");
      });
    }
    return super.parseOptions(args);
  }

  declare emit: (event: string) => boolean;
}
