import { syntaxError } from "../error.ts";
import { splitLikeShell } from "../text/heredocs.ts";
import type { Statement } from "../text/statements.ts";
import { parseStringArray, splitAtSpaces } from "../text/words.ts";
import type { CopyInstruction, Heredoc } from "../types.ts";
import { readFlags } from "./flags.ts";

type Copy = Omit<CopyInstruction, "name" | "original" | "lines">;

const FLAGS = { chown: "text", chmod: "text", link: "boolean", exclude: "list" } as const;

/** Parses the fields that are specific to COPY. */
export function parseCopy(statement: Statement): Copy {
  const flags = readFlags(statement.flags, { ...FLAGS, from: "text", parents: "boolean" });
  const files = parseFiles(statement, "COPY");
  if (/\$./s.test(flags.from ?? "")) {
    throw syntaxError(
      "variable expansion is not supported for --from, define a new stage with FROM using ARG from global scope as a workaround",
    );
  }
  return {
    ...files,
    from: flags.from ?? "",
    chown: flags.chown ?? "",
    chmod: flags.chmod ?? "",
    link: flags.link ?? false,
    parents: flags.parents ?? false,
    exclude: flags.exclude,
    checksum: "",
    keepGitDir: undefined,
    unpack: undefined,
  };
}

/** Parses the fields that are specific to ADD. */
export function parseAdd(statement: Statement): Copy {
  const flags = readFlags(statement.flags, {
    ...FLAGS,
    checksum: "text",
    "keep-git-dir": "boolean",
    unpack: "boolean",
  });
  const files = parseFiles(statement, "ADD");
  return {
    ...files,
    from: "",
    chown: flags.chown ?? "",
    chmod: flags.chmod ?? "",
    link: flags.link ?? false,
    parents: false,
    exclude: flags.exclude,
    checksum: flags.checksum ?? "",
    keepGitDir: flags["keep-git-dir"],
    unpack: flags.unpack,
  };
}

/** Parses the sources and the target, which is the last argument. */
function parseFiles(
  { rest, heredocs }: Statement,
  name: string,
): Pick<Copy, "sources" | "heredocs" | "target"> {
  const words = parseStringArray(rest) ?? (heredocs.length > 0 ? splitLikeShell(rest) : splitAtSpaces(rest));
  if (words.length < 2) {
    throw syntaxError(
      `${name} requires at least two arguments, but only one was provided. Destination could not be determined`,
    );
  }
  const target = words.pop()!;
  if (typeof target !== "string") throw syntaxError(`${name} cannot accept a heredoc as a destination`);
  return {
    sources: words.filter((word) => typeof word === "string"),
    heredocs: heredocs.map(({ name, content, expand }): Heredoc => ({ name, content, expand })),
    target,
  };
}
