import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import { parseHeredocWord } from "../text/heredocs.ts";
import type { Statement } from "../text/statements.ts";
import { didYouMean } from "../text/suggest.ts";
import { parseStringArray } from "../text/words.ts";
import type { Command, RunInstruction } from "../types.ts";
import { splitCsv } from "./csv.ts";
import { readFlags } from "./flags.ts";
import { parseMount } from "./mount.ts";

const NETWORKS = ["default", "none", "host"];
const SECURITY = ["sandbox", "insecure"];
const DEVICE_OPTIONS = ["name", "required"];

/** Reads a command in shell or exec form, the arguments of RUN, CMD and ENTRYPOINT. */
export function parseCommand({ rest, heredocs }: Pick<Statement, "rest" | "heredocs">): Command {
  const array = parseStringArray(rest);
  if (array !== undefined) return { arguments: array, shell: false, heredocs: [], script: false };
  return {
    arguments: [rest],
    shell: true,
    heredocs: heredocs.map(({ name, content, expand }) => ({ name, content, expand })),
    script: heredocs.length > 0 && parseHeredocWord(rest) !== undefined,
  };
}

/** Parses the fields that are specific to RUN. */
export function parseRun(statement: Statement): Omit<RunInstruction, "name" | "original" | "lines"> {
  const flags = readFlags(statement.flags, {
    mount: "list",
    network: "text",
    security: "text",
    device: "list",
  });
  const { network = "default", security = "sandbox" } = flags;
  const command = parseCommand(statement);
  if (!NETWORKS.includes(network)) {
    throw syntaxError(`invalid network mode ${quote(network)}${didYouMean(network, NETWORKS)}`);
  }
  if (!SECURITY.includes(security)) {
    throw syntaxError(`security ${quote(security)} is not valid${didYouMean(security, SECURITY)}`);
  }
  for (const device of flags.device) checkDevice(device);
  return { command, mounts: flags.mount.map(parseMount), network, security, devices: flags.device };
}

/** Checks `--device=vendor.com/device=name,required`. */
function checkDevice(device: string): void {
  let named = "";
  for (const field of splitCsv(device)) {
    const equals = field.indexOf("=");
    const key = (equals < 0 ? field : field.slice(0, equals)).toLowerCase();
    const value = equals < 0 ? "true" : field.slice(equals + 1);
    if (key === "required") {
      if (!/^(?:[01tTfF]|true|TRUE|True|false|FALSE|False)$/.test(value)) {
        throw syntaxError(`invalid value for required: ${value}`);
      }
    } else if (key === "name" && equals >= 0) {
      if (named !== "") throw syntaxError(`device name already set to ${named}`);
      named = value;
    } else if (named === "") named = field;
    else if (equals < 0) throw syntaxError(`invalid field '${field}' must be a key=value pair`);
    else throw syntaxError(`unexpected key '${key}' in '${field}'${didYouMean(key, DEVICE_OPTIONS)}`);
  }
}
