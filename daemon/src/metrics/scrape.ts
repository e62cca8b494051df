type Labels = Record<string, string>;

/** The labels of a time series, and its value. */
export type Sample = [labels: Labels, value: number];

/** A precomputed histogram: one non-cumulative count per bucket bound, plus one for +Inf. */
export interface Distribution {
  labels: Labels;
  counts: number[];
  sum: number;
}

/**
 * Builds one scrape in Prometheus text format, omitting metrics without samples. Needed because prom-client cannot accept
 * precomputed histogram buckets.
 */
export class Scrape {
  /** Keyed by name and labels, so the last sample of a series wins. */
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
