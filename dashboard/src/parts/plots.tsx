import type { QueryOf } from "@creel/shared/api/rest";
import type { DeploymentMark, UsageHistory } from "@creel/shared/api/usage";
import { missingTexts } from "@creel/shared/overview";
import { href, parameter, setParameter } from "../address.ts";
import { bytes, cpu, latency, moment, perSecond, rate } from "../format.ts";
import { useRead } from "../use-read.ts";
import { Note } from "./basics.tsx";
import { LoadPlots } from "./load-plots.tsx";
import { type Line, Plot } from "./plot.tsx";

const RANGES = [
  { title: "15 min", minutes: 15, refreshMs: 5_000 },
  { title: "1 h", minutes: 60, refreshMs: 30_000 },
  { title: "6 h", minutes: 360, refreshMs: 60_000 },
  { title: "24 h", minutes: 1_440, refreshMs: 300_000 },
  { title: "7 d", minutes: 10_080, refreshMs: 300_000 },
];
/** A short history is stretched to fill the chart, but spans at least this many values. */
const MIN_VALUES = 12;
const MAX_LISTED_MARKS = 6;
const [TEAL, VIOLET, BLUE, AMBER, RED] = ["#14a3b0", "#8b6cf0", "#3f86f0", "#dd9216", "#e5484d"];

interface PlotsProps {
  title: string;
  of: Omit<QueryOf<"GET /creel/stats/history">, "minutes">;
  /** Shows only the request plots. */
  requestsOnly?: boolean;
}

/** Plots CPU, memory, network, and requests or disk, over a time range that the user selects. */
export function Plots({ title, of, requestsOnly }: PlotsProps) {
  const range = RANGES.find(({ minutes }) => String(minutes) === parameter("minutes")) ?? RANGES[0]!;
  const { value, error } = useRead(
    "GET /creel/stats/history",
    { ...of, minutes: range.minutes },
    range.refreshMs,
  );
  const { times, column } = trimmed(value);
  const period = { times, marks: value?.Deployments ?? [] };
  const line = (name: keyof UsageHistory["Values"], label: string, colour: string): Line => ({
    label,
    colour,
    values: column(name),
  });
  const requests = column("Requests");
  const means = column("RequestSeconds").map((seconds, i) => (requests[i] ? seconds! / requests[i] : null));
  const requestPlot = (
    <Plot
      key="requests"
      title="Requests"
      {...period}
      format={perSecond}
      least={1}
      lines={[line("Requests", "all", TEAL), line("Errors", "errors", RED)]}
    />
  );
  return (
    <section class="plots">
      <div class="section-head">
        <h2>{title}</h2>
        <fieldset class="choices" aria-label="Time range">
          {RANGES.map((each) => (
            <button
              key={each.title}
              type="button"
              aria-pressed={each === range}
              onClick={() => setParameter("minutes", String(each.minutes))}
            >
              {each.title}
            </button>
          ))}
        </fieldset>
      </div>
      {value?.Load && !requestsOnly && <LoadPlots load={value.Load} {...period} colours={[BLUE, TEAL]} />}
      {requestsOnly ? (
        <div class="plot-grid two">
          {requestPlot}
          <Plot
            title="Mean latency"
            {...period}
            format={latency}
            least={0.001}
            lines={[{ label: "", colour: VIOLET, values: means }]}
          />
        </div>
      ) : (
        <div class="plot-grid">
          <Plot title="CPU" {...period} format={cpu} least={0.01} lines={[line("CPU", "", TEAL)]} />
          <Plot
            title="Memory"
            {...period}
            format={bytes}
            least={2 ** 20}
            binary
            lines={[line("Memory", "", VIOLET)]}
          />
          <Plot
            title="Network"
            {...period}
            format={rate}
            least={1000}
            lines={[line("NetworkIn", "in", BLUE), line("NetworkOut", "out", AMBER)]}
          />
          {requests.some(Boolean) ? (
            requestPlot
          ) : (
            <Plot
              key="disk"
              title="Disk"
              {...period}
              format={rate}
              least={1000}
              lines={[line("DiskRead", "read", BLUE), line("DiskWrite", "write", AMBER)]}
            />
          )}
        </div>
      )}
      <Marks marks={period.marks} />
      <Note>
        {error
          ? `The charts are ${value ? "out of date" : "not available"}: ${error}`
          : missingTexts(value?.Missing ?? []).join("; ")}
      </Note>
    </section>
  );
}

/** The legend of the dashed lines, newest first. */
function Marks({ marks }: { marks: DeploymentMark[] }) {
  if (marks.length === 0) return null;
  const listed = marks.slice(-MAX_LISTED_MARKS).toReversed();
  return (
    <ul class="marks" aria-label="Deployments in the charts">
      {listed.map(({ Stack, Number: number, Time, Failed }) => (
        <li key={`${Stack} ${number} ${Time}`} class={Failed ? "bad" : "idle"}>
          <a href={href("deployments", Stack, String(number))}>
            {Stack} #{number}
          </a>{" "}
          {Failed ? "failed" : "deployed"} {moment(Time * 1000, false)}
        </li>
      ))}
      {marks.length > listed.length && <li class="idle">{marks.length - listed.length} earlier</li>}
    </ul>
  );
}

/** Trims the empty period before the first value or deployment. */
function trimmed(history: UsageHistory | undefined) {
  const { Start = 0, Step = 0, Values, Deployments: [mark] = [] } = history ?? {};
  const all = (Values?.CPU ?? []).map((value, i) => value ?? history?.Load?.Replicas?.[i] ?? null);
  const first = Math.max(
    0,
    Math.min(
      all.findIndex((value, i) => value !== null || (mark && mark.Time < Start + (i + 2) * Step)),
      all.length - MIN_VALUES,
    ),
  );
  return {
    times: all.slice(first).map((_, i) => Start + (first + i + 1) * Step),
    column: (name: keyof UsageHistory["Values"]) => Values?.[name].slice(first) ?? [],
  };
}
