import { syntaxError } from "../error.ts";

/** Splits a line of comma-separated values; a value in double quotes may have commas, and `""` for a quote. */
export function splitCsv(line: string): string[] {
  const values: string[] = [];
  for (let at = 0; ; at++) {
    let value = "";
    if (line[at] === '"') {
      at++;
      for (; ; at++) {
        const end = line.indexOf('"', at);
        if (end < 0) throw syntaxError(`missing " at the end of ${line}`);
        value += line.slice(at, end);
        at = end + 1;
        if (line[at] !== '"') break;
        value += '"';
      }
      if (at < line.length && line[at] !== ",")
        throw syntaxError(`a comma must follow the value in quotes in ${line}`);
    } else {
      const end = line.indexOf(",", at);
      value = line.slice(at, end < 0 ? line.length : end);
      if (value.includes('"')) throw syntaxError(`a value in quotes must begin with them in ${line}`);
      at += value.length;
    }
    values.push(value);
    if (at >= line.length) return values;
  }
}
