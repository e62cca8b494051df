import type { Source } from "./files.ts";

const DAEMON = /^(api|builder|bus|daemon|manager|node-raft-server|shared|worker)\/src\//;
const SPREAD = /(?:Math\.(?:max|min)|\.push|\.unshift)\((?:[^(){}[\]]*, )?\.\.\./;

/** Checks that creeld spreads no list into the arguments of a call: a long one overflows the stack. */
export function checkSpreads(files: Source[]): string[] {
  return files
    .filter(({ path }) => DAEMON.test(path))
    .flatMap(({ path, lines }) =>
      lines.flatMap((line, i) =>
        SPREAD.test(line)
          ? [`${path}:${i + 1}: spreads a list into a call: use append, maxOf or minOf of @creel/shared`]
          : [],
      ),
    );
}
