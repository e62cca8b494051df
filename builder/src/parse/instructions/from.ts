import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import type { Statement } from "../text/statements.ts";
import { splitAtSpaces } from "../text/words.ts";
import { readFlags } from "./flags.ts";

/** The arguments of FROM. */
export interface FromArguments {
  image: string;
  platform: string;
  /** The stage name as written; empty if there is none. */
  stage: string;
}

/** Reads the arguments of FROM. */
export function parseFrom({ rest, flags }: Statement): FromArguments {
  const words = splitAtSpaces(rest);
  const [image, as, stage = ""] = words;
  if (words.length !== 1 && (words.length !== 3 || as?.toLowerCase() !== "as")) {
    throw syntaxError("FROM requires either one or three arguments");
  }
  if (stage !== "" && !/^[a-z][a-z0-9-_.]*$/.test(stage.toLowerCase())) {
    throw syntaxError(
      `invalid name for build stage: ${quote(stage)}, name can't start with a number or contain symbols`,
    );
  }
  const { platform = "" } = readFlags(flags, { platform: "text" });
  return { image: image!, platform, stage };
}
