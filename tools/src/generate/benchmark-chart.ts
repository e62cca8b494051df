// Draws the ratios in docs/benchmarks.md, so that the chart and the table cannot disagree.

const WIDTH = 800;
const BARS = { left: 290, width: 320, height: 13 };
const ROW_HEIGHT = 42;
const COLOURS = { creel: "#1f6feb", peer: "#c4cad1", text: "#1f2328", faint: "#59636e" };
/** The title of each panel, by the heading of its section in the page. */
const PANELS = {
  "Time and memory": "Time or memory: shorter is better",
  Throughput: "Throughput: longer is better",
};

interface Row {
  work: string;
  peer: string;
  ratio: number;
}

function rowsOf(page: string, heading: string): Row[] {
  const section = page.split(/^## /m).find((text) => text.startsWith(heading)) ?? "";
  const plain = section.replace(/\[([^\]]*)\]\([^)]*\)/g, "$1").replace(/[`*]/g, "");
  return [...plain.matchAll(/^\| ([^|]+) \| ([^|]+) \| ([\d.]+) \|/gm)].map(
    ([, work = "", peer = "", ratio]) => ({ work, peer, ratio: Number(ratio) }),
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
  for (const [heading, title] of Object.entries(PANELS)) {
    const rows = rowsOf(page, heading);
    if (rows.length === 0) throw new Error(`docs/benchmarks.md has no ratio under "${heading}"`);
    const longest = rows.reduce((most, { ratio }) => Math.max(most, ratio), 1);
    parts.push(text(16, y + 26, title, 'font-size="15" font-weight="bold"'));
    y += ROW_HEIGHT;
    for (const { work, peer, ratio } of rows) {
      parts.push(
        text(BARS.left - 10, y + 18, work, 'font-size="13" text-anchor="end"'),
        bar(y, ratio / longest, COLOURS.creel, `Creel ${ratio}×`),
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
