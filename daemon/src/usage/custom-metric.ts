// Scrapes the custom autoscaling metric that a task exposes over HTTP.
import { get } from "node:http";
import type { MetricSource } from "@creel/shared/gen/cluster/v1/load.ts";

const TIMEOUT_MS = 1_500;
const MAX_BYTES = 2 * 2 ** 20;

/** The metric, or a failure message to be prefixed with the task's name. The message never quotes the response. */
export type CustomMetricResult = { metric: number } | { obstacle: string };

/** Fetches the metric from the task at `address`. Follows no redirects, and never rejects. */
export function fetchCustomMetric(
  address: string,
  { port, path, name }: MetricSource,
): Promise<CustomMetricResult> {
  const where = `:${port}${path}`;
  return new Promise((resolve) => {
    const end = (result: CustomMetricResult): void => {
      clearTimeout(timer);
      request.destroy();
      resolve(result);
    };
    const fail = (obstacle: string): void => end({ obstacle });
    const timer = setTimeout(
      () => fail(`does not respond to ${where} within ${TIMEOUT_MS / 1000} s`),
      TIMEOUT_MS,
    );
    const headers = { "user-agent": "creel-scale", accept: "text/plain" };
    const request = get({ host: address, port, path, headers, agent: false }, (response) => {
      if (response.statusCode !== 200) return fail(`responds to ${where} with status ${response.statusCode}`);
      const parts: Buffer[] = [];
      let bytes = 0;
      response.on("error", () => fail(`sends an incomplete response to ${where}`));
      response.on("data", (part: Buffer) => {
        parts.push(part);
        bytes += part.length;
        if (bytes > MAX_BYTES) fail(`responds to ${where} with more than ${MAX_BYTES / 2 ** 20} MiB`);
      });
      response.on("end", () => {
        const metric = parseCustomMetric(Buffer.concat(parts).toString("latin1"), name);
        if (metric !== undefined) end({ metric });
        else if (name === undefined)
          fail(`responds to ${where} with something other than a number of 0 or more`);
        else fail(`responds to ${where} without a value of 0 or more for ${name}`);
      });
    });
    request.on("error", (error: NodeJS.ErrnoException) =>
      fail(
        error.code === "ECONNREFUSED"
          ? `accepts no connections on port ${port}`
          : `sends no HTTP response to ${where}`,
      ),
    );
  });
}

/** The text as a number; with `name`, the sum of that metric's samples in Prometheus's text format. */
export function parseCustomMetric(text: string, name: string | undefined): number | undefined {
  const values = name === undefined ? [text.trim()] : samplesOf(text, name);
  const numbers = values.map((value) =>
    /^\+?[\d.][\d.eE+-]{0,40}$/.test(value) ? Number(value) : Number.NaN,
  );
  const sum = numbers.reduce((a, b) => a + b, 0);
  return numbers.length > 0 && Number.isFinite(sum) ? sum : undefined;
}

function samplesOf(text: string, name: string): string[] {
  return text.split("\n").flatMap((line) => {
    if (!line.startsWith(name) || !/[{ \t]/.test(line.charAt(name.length))) return [];
    // after the labels come only the value and perhaps a time
    const rest = line.slice(Math.max(line.lastIndexOf("}") + 1, name.length));
    return rest.trim().split(/[ \t]/, 1);
  });
}
