/** The number of lines shown before and after an error's range. */
const CONTEXT_LINES = 2;
/** A longer range is truncated. */
const MAX_LINES = 20;

/** An inclusive, 1-based range of lines. */
interface Range {
  start: number;
  end: number;
}

/** Formats a numbered source excerpt in which an error's lines are marked. */
export function sourceLines({ name, text }: { name: string; text: string }, { start, end }: Range): string {
  const lines = text.replace(/\r?\n$/, "").split(/\r?\n/);
  const first = Math.max(1, start - CONTEXT_LINES);
  const last = Math.min(lines.length, end + CONTEXT_LINES, first + MAX_LINES);
  const shown = lines.slice(first - 1, last).map((line, i) => {
    const number = first + i;
    const mark = number >= start && number <= end ? ">>>" : "   ";
    return `${String(number).padStart(4)} | ${mark} ${line}`.trimEnd();
  });
  return [`${name}:${start}`, ...shown].join("\n");
}
