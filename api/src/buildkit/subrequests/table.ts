import { maxOf } from "@creel/shared";
/** A table with columns as wide as their longest cell, plus `gap` spaces. */
export function table(head: string[], rows: string[][], gap = 1): string {
  const lines = [head, ...rows];
  const widths = head.map((_, column) => maxOf(lines.map((line) => line[column]?.length ?? 0)) + gap);
  const toLine = (cells: string[]) =>
    cells.map((cell, i) => (i === cells.length - 1 ? cell : cell.padEnd(widths[i]!))).join("");
  return `${lines.map(toLine).join("\n")}\n`;
}
