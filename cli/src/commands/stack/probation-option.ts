import { Option } from "commander";
import { parseDuration } from "../../options/values.ts";

/** The option of commands that start a deployment. */
export function probationOption(): Option {
  return new Option(
    "--probation <duration>",
    "how long new versions must prove themselves, unless they have update_config.monitor (default: 20s)",
  )
    .env("CREEL_PROBATION")
    .argParser(parseDuration);
}
