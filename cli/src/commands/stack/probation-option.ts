import { Option } from "commander";
import { parseDuration } from "../../options/values.ts";

/** `--probation`, for commands that start a deployment. */
export function probationOption(): Option {
  return new Option(
    "--probation <duration>",
    "how long to watch a new version for crashes and errors; update_config.monitor overrides it (default: 20s)",
  )
    .env("CREEL_PROBATION")
    .argParser(parseDuration);
}
