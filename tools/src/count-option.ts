import { InvalidArgumentError } from "commander";

/** Returns a parser for an integer option from 1 to `most`. */
export const upTo =
  (most: number) =>
  (text: string): number => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < 1 || value > most)
      throw new InvalidArgumentError(`a number from 1 to ${most}`);
    return value;
  };
