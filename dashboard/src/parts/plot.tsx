import type { DeploymentMark } from "@creel/shared/api/usage";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { day, moment, timeOfDay } from "../format.ts";

const HEIGHT = 128;
const FONT = "11px Inter, system-ui, sans-serif";
/** Legible in both the light and the dark theme, so that a theme change needs no redraw. */
const [AXIS, GRID, FAILED] = ["#7b8494", "#7b849426", "#e5484d"];
const DAY = 86_400;

export interface Line {
  label: string;
  colour: string;
  values: (number | null)[];
}

interface PlotProps {
  title: string;
  /** Seconds since 1970. */
  times: number[];
  lines: Line[];
  marks: DeploymentMark[];
  /** `largest` decides the unit. */
  format(value: number, largest?: number): string;
  /** The minimum upper bound of the axis, so that noise does not look like load. */
  least: number;
  /** The axis ticks are powers of two. */
  binary?: boolean;
}

/** A plot that displays its latest values, or those under the pointer. */
export function Plot(props: PlotProps) {
  const { title, times, lines, format } = props;
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(null);
  const marks = useRef(props.marks);
  marks.current = props.marks;
  const [pointed, setPointed] = useState<number | null>(null);
  useLayoutEffect(() => {
    const element = box.current!;
    const made = new uPlot(
      options(props, element.clientWidth, setPointed, () => marks.current),
      [[], ...lines.map(() => [])],
      element,
    );
    const observer = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = made;
    return () => {
      observer.disconnect();
      made.destroy();
    };
  }, []);
  const data: uPlot.AlignedData = [times, ...lines.map(({ values }) => values)];
  useEffect(() => plot.current?.setData(data), [JSON.stringify([data, props.marks])]);
  const index = pointed ?? times.length - 1;
  return (
    <figure class="card plot">
      <figcaption>
        <span class="muted">
          {title}
          {pointed !== null && times[pointed] && ` at ${moment(times[pointed] * 1000)}`}
        </span>
        <span class="values">
          {lines.map(({ label, colour, values }) => (
            <span key={label}>
              <strong>{typeof values[index] === "number" ? format(values[index]) : "–"}</strong>
              {label && (
                <small class="muted" style={{ "--line": colour }}>
                  {label}
                </small>
              )}
            </span>
          ))}
        </span>
      </figcaption>
      <div ref={box} class="canvas" aria-hidden="true" />
    </figure>
  );
}

function options(
  { lines, format, least, binary }: PlotProps,
  width: number,
  point: (index: number | null) => void,
  marks: () => DeploymentMark[],
): uPlot.Options {
  const axis = { stroke: AXIS, font: FONT, ticks: { show: false } };
  const top = (most: number) => {
    const wanted = Math.max(most * 1.05, least);
    if (binary) return 2 ** Math.ceil(Math.log2(wanted));
    const power = 10 ** Math.floor(Math.log10(wanted));
    return power * [1, 2, 3, 4, 6, 8, 10].find((factor) => factor * power >= wanted)!;
  };
  return {
    width,
    height: HEIGHT,
    padding: [8, 16, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false }, sync: { key: "plots" } },
    hooks: {
      setCursor: [(plot) => point(plot.cursor.idx ?? null)],
      draw: [(plot) => drawMarks(plot, marks())],
    },
    scales: { y: { range: (_, __, most) => [0, top(most ?? 0)] } },
    axes: [
      {
        ...axis,
        size: 24,
        space: 50,
        incrs: [30, 60, 120, 300, 600, 1200, 1800, 3600, 7200, 14_400, 21_600, 43_200, DAY, 2 * DAY, 3 * DAY],
        grid: { show: false },
        values: (_, splits, __, ___, step) => splits.map((time) => tick(time * 1000, step)),
      },
      {
        ...axis,
        size: 62,
        gap: 4,
        grid: { stroke: GRID, width: 1 },
        splits: (_, __, ___, most) => [0, most / 2, most],
        values: (_, splits) => splits.map((value) => (value === 0 ? "0" : format(value, splits.at(-1)))),
      },
    ],
    series: [
      {},
      ...lines.map(({ colour }, i) => ({
        stroke: colour,
        fill: i === 0 ? `${colour}1f` : undefined,
        width: 1.5,
        points: { show: false },
      })),
    ],
  };
}

/** Formats an axis tick. Midnight is labelled with the day. */
function tick(time: number, step: number): string {
  return step >= DAY || timeOfDay(time) === "00:00:00" ? day(time) : timeOfDay(time, step < 60);
}

/**
 * Draws a dashed line for each deployment. One in the current, incomplete interval is drawn at the right
 * edge.
 */
function drawMarks(plot: uPlot, marks: DeploymentMark[]): void {
  const { ctx, bbox } = plot;
  ctx.save();
  ctx.lineWidth = devicePixelRatio;
  ctx.setLineDash([3 * devicePixelRatio, 3 * devicePixelRatio]);
  for (const { Time, Failed } of marks) {
    const x = Math.max(bbox.left, Math.min(plot.valToPos(Time, "x", true), bbox.left + bbox.width));
    ctx.strokeStyle = Failed ? FAILED : AXIS;
    ctx.beginPath();
    ctx.moveTo(Math.round(x), bbox.top);
    ctx.lineTo(Math.round(x), bbox.top + bbox.height);
    ctx.stroke();
  }
  ctx.restore();
}
