import { Counter, Gauge, Registry } from "prom-client";

/** The labels of a time series, and its value. */
export type Sample = [labels: Record<string, string>, value: number];

/** Metrics that are read anew for each scrape. One without samples is left out. */
export class Scrape {
  readonly #registry = new Registry();

  gauge(name: string, help: string, samples: Sample[]): void {
    if (samples.length === 0) return;
    const gauge = new Gauge(this.#configuration(name, help, samples));
    for (const [labels, value] of samples) gauge.set(labels, value);
  }

  counter(name: string, help: string, samples: Sample[]): void {
    if (samples.length === 0) return;
    const counter = new Counter(this.#configuration(name, help, samples));
    for (const [labels, value] of samples) counter.inc(labels, value);
  }

  text(): Promise<string> {
    return this.#registry.metrics();
  }

  #configuration(name: string, help: string, samples: Sample[]) {
    return { name, help, labelNames: Object.keys(samples[0]![0]), registers: [this.#registry] };
  }
}
