import { durationInNanos } from "@creel/shared/duration";
import { sizeInBytes } from "@creel/shared/text";
import { InvalidArgumentError } from "commander";

/** Collects the values of an option that may be given several times. */
export function collect(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value];
}

export function parseWholeNumber(text: string): number {
  if (text.startsWith("-")) throw new InvalidArgumentError("expected a whole number");
  return parseInteger(text);
}

/** Bytes with an optional unit: 512m, 1g. */
export function parseSize(text: string): number {
  const bytes = sizeInBytes(text);
  if (bytes === undefined)
    throw new InvalidArgumentError("expected a size in bytes with an optional unit (512m, 1g)");
  return bytes;
}

/** Parses a CPU count into nano-CPUs: 1.5 is 1500000000. */
export function parseCpus(text: string): number {
  const value = Number(text);
  if (!(value >= 0) || text.trim() === "") throw new InvalidArgumentError("expected a number of CPUs (0.5)");
  return Math.round(value * 1e9);
}

/** A duration (500ms, 1m30s, 7d) in nanoseconds. */
export function parseDuration(text: string): number {
  const nanos = text === "" ? 0 : durationInNanos(text);
  if (nanos === undefined) throw new InvalidArgumentError("expected a duration (500ms, 1m30s)");
  return nanos;
}

export function parseInteger(text: string): number {
  const value = Number(text);
  if (!/^-?\d+$/.test(text) || !Number.isSafeInteger(value))
    throw new InvalidArgumentError("expected a whole number");
  return value;
}

/** Bytes, or -1 for no limit. */
export function parseSizeOrUnlimited(text: string): number {
  return text === "-1" ? -1 : parseSize(text);
}

/** A ratio from 0 to 1. */
export function parseRatio(text: string): number {
  const value = Number(text);
  if (!(value >= 0 && value <= 1) || text.trim() === "")
    throw new InvalidArgumentError("expected a number from 0 to 1");
  return value;
}

export function parseOomScore(text: string): number {
  const value = Number(text);
  if (!/^-?\d+$/.test(text) || Math.abs(value) > 1000)
    throw new InvalidArgumentError("expected an integer from -1000 to 1000");
  return value;
}
