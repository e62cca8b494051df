type Labels = Record<string, string>;

/** The labels of a time series, and its value. */
export type Sample = [labels: Labels, value: number];

/** What was counted elsewhere: one count for each bound, and one for the rest. */
export interface Distribution {
  labels: Labels;
  counts: number[];
  sum: number;
}

/**
 * Metrics that are read anew for each scrape, in Prometheus' text format. One without samples is left out. prom-client cannot take the
 * buckets of a histogram as they are.
 */
export class Scrape {
  /** By name and labels: of two samples of one series, the last counts. */
  readonly #lines = new Map<string, string>();

  gauge(name: string, help: string, samples: Sample[]): void {
    this.#family(name, help, "gauge", samples);
    for (const [labels, value] of samples) this.#sample(name, labels, value);
  }

  counter(name: string, help: string, samples: Sample[]): void {
    this.#family(name, help, "counter", samples);
    for (const [labels, value] of samples) this.#sample(name, labels, value);
  }

  histogram(name: string, help: string, bounds: readonly number[], distributions: Distribution[]): void {
    this.#family(name, help, "histogram", distributions);
    for (const { labels, counts, sum } of distributions) {
      let count = 0;
      for (const [i, bound] of [...bounds, "+Inf"].entries()) {
        count += counts[i] ?? 0;
        this.#sample(`${name}_bucket`, { ...labels, le: String(bound) }, count);
      }
      this.#sample(`${name}_sum`, labels, sum);
      this.#sample(`${name}_count`, labels, count);
    }
  }

  text(): string {
    return [...this.#lines.values()].join("");
  }

  #family(name: string, help: string, type: string, members: unknown[]): void {
    if (members.length > 0) this.#lines.set(name, `\n# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`);
  }

  #sample(name: string, labels: Labels, value: number): void {
    const escaped = (text: string) => text.replace(/[\\"]/g, "\\$&").replaceAll("\n", "\\n");
    const pairs = Object.entries(labels).map(([label, text]) => `${label}="${escaped(text)}"`);
    const series = `${name}{${pairs.join(",")}}`;
    this.#lines.set(series, `${series} ${value}\n`);
  }
}
