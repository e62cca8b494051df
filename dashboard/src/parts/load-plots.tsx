import type { DeploymentMark, PlottedLoad, UsageHistory } from "@creel/shared/api/usage";
import { cpu } from "../format.ts";
import { Plot } from "./plot.tsx";

const number = (value: number): string => String(value >= 10 ? Math.round(value) : Number(value.toFixed(1)));

const PLOTS: Record<keyof PlottedLoad, { title: string; format(value: number): string; least: number }> = {
  Replicas: { title: "Ready replicas", format: number, least: 2 },
  InFlight: { title: "Requests in flight", format: number, least: 2 },
  Cores: { title: "CPU usage of all replicas", format: cpu, least: 0.01 },
  Reported: { title: "Custom metric", format: number, least: 2 },
};

interface LoadPlotsProps {
  load: NonNullable<UsageHistory["Load"]>;
  /** The timestamps of the most recent values. */
  times: number[];
  marks: DeploymentMark[];
  colours: [replicas: string, load: string];
}

/** Plots a service's replica count next to each metric of its autoscaling rule. */
export function LoadPlots({ load, times, marks, colours }: LoadPlotsProps) {
  const names = (Object.keys(PLOTS) as (keyof PlottedLoad)[]).filter((name) => load[name]);
  return (
    <div class="plot-grid two load">
      {names.map((name, i) => (
        <Plot
          key={name}
          {...PLOTS[name]}
          times={times}
          marks={marks}
          lines={[
            { label: "", colour: colours[i === 0 ? 0 : 1], values: load[name]?.slice(-times.length) ?? [] },
          ]}
        />
      ))}
    </div>
  );
}
