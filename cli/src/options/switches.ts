import { Command, Option, type ParseOptionsResult } from "commander";

const WITH_VALUE = /^(--[\w-]+|-\w)=(?:(1|t|true)|0|f|false)$/i;

/** A command whose options without a value may be given one, as docker's may: `--pause=false`, `-t=true`. */
export class DockerCommand extends Command {
  override createCommand(name?: string): Command {
    return new DockerCommand(name);
  }

  override parseOptions(args: string[]): ParseOptionsResult {
    // Only the parser knows which words are options. So the words that could be become options, and it finds those that are.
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
