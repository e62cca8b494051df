/** A goal for a measure: a limit on Creel's value, or on its ratio to the peer's. */
export interface Goal {
  of: "value" | "ratio";
  atMost?: number;
  atLeast?: number;
}

/**
 * A measured value. Values are medians unless the name says otherwise; the ratio is Creel's value divided by the
 * peer's.
 */
export interface Measure {
  name: string;
  unit: string;
  /** Whether smaller or larger values are better. */
  better: "less" | "more";
  ours: number;
  peer: { name: string; value: number } | undefined;
  ratio: number | undefined;
  goal: string | undefined;
  /** Whether the goal is met. Undefined without a goal or without a value to compare. */
  met: boolean | undefined;
  /** All values, in the order they were taken. */
  samples: { ours: number[]; peer?: number[] };
}

export function median(values: number[]): number {
  if (values.length === 0) throw new Error("nothing was measured");
  const sorted = [...values].sort((a, b) => a - b);
  const middle = sorted.length >> 1;
  return sorted.length % 2 === 1 ? sorted[middle]! : (sorted[middle - 1]! + sorted[middle]!) / 2;
}

/** The smallest value that `percent` of all values do not exceed. */
export function percentile(values: number[], percent: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  const found = sorted[Math.ceil((sorted.length * percent) / 100) - 1];
  if (found === undefined) throw new Error("nothing was measured");
  return found;
}

function text(goal: Goal): string {
  const what = goal.of === "ratio" ? "ratio " : "";
  return goal.atMost !== undefined ? `${what}≤ ${goal.atMost}` : `${what}≥ ${goal.atLeast}`;
}

const holds = (
  { atMost = Number.POSITIVE_INFINITY, atLeast = Number.NEGATIVE_INFINITY }: Goal,
  value: number,
) => value <= atMost && value >= atLeast;

/** Makes a measure of samples; `at` reduces them to one value. */
export function measure(
  what: { name: string; unit: string; better: "less" | "more" },
  ours: number[],
  peer?: { name: string; samples: number[] },
  goal?: Goal,
  at: (values: number[]) => number = median,
): Measure {
  const own = at(ours);
  const other = peer && { name: peer.name, value: at(peer.samples) };
  const ratio = other && own / other.value;
  const held = goal?.of === "ratio" ? ratio : own;
  const met = goal === undefined || held === undefined ? undefined : holds(goal, held);
  return {
    ...what,
    ours: own,
    peer: other,
    ratio,
    goal: goal && text(goal),
    met,
    samples: { ours, ...(peer && { peer: peer.samples }) },
  };
}

const digits = (value: number) =>
  value >= 1000 ? value.toFixed(0) : value >= 100 ? value.toFixed(1) : value.toPrecision(3);

function verdict({ goal, met }: Measure): string {
  if (met === undefined) return goal === undefined ? "-" : "not compared";
  return met ? "met" : "NOT MET";
}

/** Formats the measures as a table. */
export function table(measures: Measure[]): string {
  const rows = measures.map((m) => [
    m.name,
    m.unit,
    digits(m.ours),
    m.peer ? digits(m.peer.value) : "-",
    m.peer?.name ?? "-",
    m.ratio === undefined ? "-" : m.ratio.toFixed(3),
    m.goal ?? "-",
    verdict(m),
  ]);
  const all = [["measure", "unit", "Creel", "peer", "peer's name", "ratio", "goal", ""], ...rows];
  const widths = all[0]!.map((_, column) => Math.max(...all.map((row) => row[column]!.length)));
  const right = new Set([2, 3, 5]);
  const lines = all.map((row) =>
    row
      .map((cell, i) => (right.has(i) ? cell.padStart(widths[i]!) : cell.padEnd(widths[i]!)))
      .join("  ")
      .trimEnd(),
  );
  return lines.join("\n");
}

/** How many milliseconds the work takes. */
export async function timeOf(work: () => Promise<unknown>): Promise<number> {
  const started = performance.now();
  await work();
  return performance.now() - started;
}
