/** Lines that are shown before and after those that an error is about. */
const AROUND = 2;
/** Of a longer range only the beginning is shown. */
const MAX_LINES = 20;

/** Lines of a source file, counted from 1, the last included. */
interface Range {
  start: number;
  end: number;
}

/** The lines of a source file that an error is about, with marks, numbers and the lines around them. */
export function sourceLines({ name, text }: { name: string; text: string }, { start, end }: Range): string {
  const lines = text.replace(/\r?\n$/, "").split(/\r?\n/);
  const first = Math.max(1, start - AROUND);
  const last = Math.min(lines.length, end + AROUND, first + MAX_LINES);
  const shown = lines.slice(first - 1, last).map((line, i) => {
    const number = first + i;
    const mark = number >= start && number <= end ? ">>>" : "   ";
    return `${String(number).padStart(4)} | ${mark} ${line}`.trimEnd();
  });
  return [`${name}:${start}`, ...shown].join("\n");
}
