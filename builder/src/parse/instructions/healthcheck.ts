import { trim } from "@creel/shared/text";
import { quote } from "../../values/go-format.ts";
import { syntaxError } from "../error.ts";
import type { Healthcheck } from "../healthcheck.ts";
import type { Statement } from "../text/statements.ts";
import { splitPair } from "../text/words.ts";
import { parseDuration } from "./duration.ts";
import { readFlags } from "./flags.ts";
import { parseCommand } from "./run.ts";

const MILLISECOND = 1e6;
const MAX_RETRIES = 2 ** 31 - 1;

/** Reads the arguments of HEALTHCHECK. */
export function parseHealthcheck({ rest, flags }: Statement): Healthcheck {
  if (rest === "") throw syntaxError("HEALTHCHECK requires at least one argument");
  const [word, command] = splitPair(rest) ?? [rest, ""];
  const type = word.toUpperCase();
  const options = readFlags(flags, {
    interval: "text",
    timeout: "text",
    "start-period": "text",
    "start-interval": "text",
    retries: "text",
  });
  if (type === "NONE") {
    if (trim(command) !== "") throw syntaxError("HEALTHCHECK NONE takes no arguments");
    return { Test: ["NONE"] };
  }
  if (type !== "CMD") throw syntaxError(`Unknown type ${quote(type)} in HEALTHCHECK (try CMD)`);
  const { arguments: words, shell } = parseCommand({ rest: command, heredocs: [] });
  if (words.length === 0 || (shell && command === "")) {
    throw syntaxError("Missing command after HEALTHCHECK CMD");
  }
  const healthcheck: Healthcheck = { Test: [shell ? "CMD-SHELL" : "CMD", ...words] };
  const set = (key: "Interval" | "Timeout" | "StartPeriod" | "StartInterval", name: keyof typeof options) => {
    const value = parseInterval(name, options[name]);
    if (value !== 0) healthcheck[key] = value;
  };
  set("Interval", "interval");
  set("Timeout", "timeout");
  set("StartPeriod", "start-period");
  set("StartInterval", "start-interval");
  const retries = parseRetries(options.retries);
  if (retries !== 0) healthcheck.Retries = retries;
  return healthcheck;
}

function parseInterval(name: string, value = ""): number {
  if (value === "") return 0;
  const duration = parseDuration(value);
  if (duration !== 0 && duration < MILLISECOND) {
    throw syntaxError(`Interval ${quote(name)} cannot be less than 1ms`);
  }
  return duration;
}

function parseRetries(value = ""): number {
  if (value === "") return 0;
  const retries = /^[-+]?\d+$/.test(value) ? Number(value) : Number.NaN;
  if (!(retries <= MAX_RETRIES)) throw syntaxError(`--retries must be a whole number, not ${quote(value)}`);
  if (retries < 0) throw syntaxError(`--retries cannot be negative (${retries})`);
  return retries;
}
