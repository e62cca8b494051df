import { InvalidArgumentError } from "commander";

/** A ulimit in the API's format. */
export interface Ulimit {
  Name: string;
  Soft: number;
  Hard: number;
}

/** Collects `--ulimit NAME=SOFT[:HARD]`; -1 is no limit. */
export function collectUlimits(text: string, before: Ulimit[] | undefined): Ulimit[] {
  const [, name, soft, hard = soft] = /^(\w+)=(-?\d+)(?::(-?\d+))?$/.exec(text) ?? [];
  if (name === undefined) throw new InvalidArgumentError("expected NAME=SOFT[:HARD] (nofile=1024:2048)");
  const limit = { Name: name, Soft: Number(soft), Hard: Number(hard) };
  if (limit.Hard !== -1 && (limit.Soft === -1 || limit.Soft > limit.Hard))
    throw new InvalidArgumentError(
      `the soft limit ${limit.Soft} must not be above the hard limit ${limit.Hard}`,
    );
  return [...(before ?? []), limit];
}
