// Draws the ratios in docs/PROMISES.md, so that the chart and the table cannot disagree.

const WIDTH = 800;
const BARS = { left: 290, width: 320, height: 13 };
const ROW_HEIGHT = 42;
const COLOURS = { creel: "#1f6feb", peer: "#c4cad1", text: "#1f2328", faint: "#59636e" };
/** By the words with which a goal begins. */
const PANELS = { "at most": "Time or memory: shorter is better", "at least": "Throughput: longer is better" };

interface Row {
  work: string;
  peer: string;
  ratio: number;
  goal: string;
}

function rowsOf(page: string): Row[] {
  const plain = page.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").replace(/[`*]/g, "");
  return [...plain.matchAll(/^\| ([^|]+) \| ([^|]+) \| ([\d.]+) \| ([^|]+) \|/gm)].map(
    ([, work = "", peer = "", ratio, goal = ""]) => ({ work, peer, ratio: Number(ratio), goal }),
  );
}

function text(x: number, y: number, content: string, attributes: string): string {
  return `<text x="${x}" y="${y}" ${attributes}>${content.replaceAll("&", "&amp;").replaceAll("<", "&lt;")}</text>`;
}

function bar(y: number, share: number, colour: string, label: string): string {
  const width = Math.round(share * BARS.width);
  const rectangle = `<rect x="${BARS.left}" y="${y}" width="${width}" height="${BARS.height}" rx="2" fill="${colour}"/>`;
  return rectangle + text(BARS.left + width + 6, y + 11, label, `font-size="12" fill="${COLOURS.faint}"`);
}

/** An SVG with two bars for each measured ratio of the page. */
export function benchmarkChart(page: string): string {
  const parts: string[] = [];
  let y = 0;
  for (const [bound, title] of Object.entries(PANELS)) {
    const rows = rowsOf(page).filter(({ goal }) => goal.startsWith(bound));
    if (rows.length === 0) throw new Error(`docs/PROMISES.md has no ratio with a goal of "${bound}"`);
    const longest = rows.reduce((most, { ratio }) => Math.max(most, ratio), 1);
    parts.push(text(16, y + 26, title, 'font-size="15" font-weight="bold"'));
    y += ROW_HEIGHT;
    for (const { work, peer, ratio, goal } of rows) {
      parts.push(
        text(BARS.left - 10, y + 18, work, 'font-size="13" text-anchor="end"'),
        bar(
          y,
          ratio / longest,
          COLOURS.creel,
          `Creel ${ratio}×${goal.endsWith("missed") ? " (goal missed)" : ""}`,
        ),
        bar(y + BARS.height + 2, 1 / longest, COLOURS.peer, peer),
      );
      y += ROW_HEIGHT;
    }
  }
  return `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${y}" viewBox="0 0 ${WIDTH} ${y}" font-family="Helvetica, Arial, sans-serif" fill="${COLOURS.text}">
<title>Creel compared with other programs</title>
<rect width="100%" height="100%" rx="6" fill="#fff"/>
${parts.join("\n")}
</svg>
`;
}
