import type { BuildEvent, StepStatus } from "@creel/builder";
import type {
  StatusResponse,
  Vertex,
  VertexLog,
  VertexStatus,
  VertexWarning,
} from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import type { SourceRange } from "@creel/shared/gen/moby/buildkit/v1/definition.ts";

/** How BuildKit's clients recognize a step that was stopped because another one failed. */
const CANCELED = "context canceled";

/** The id prefix of transfers from the client, as in "transferring context:". */
const TRANSFERRING = "transferring";

/** A progress message with the given parts. */
export function statusOf(parts: Partial<StatusResponse>): StatusResponse {
  return { vertexes: [], statuses: [], logs: [], warnings: [], ...parts };
}

/**
 * Converts an event of the builder to BuildKit's progress message; undefined if BuildKit has none for it. `now` is in
 * milliseconds since the epoch.
 */
export function toStatusResponse(event: BuildEvent, now: number): StatusResponse | undefined {
  switch (event.type) {
    case "step":
      if (event.step.metadata) return undefined;
      return statusOf({ vertexes: [toVertex(event.step)] });
    case "container":
      return undefined;
    case "output":
      return statusOf({ logs: [toLog(event)] });
    case "transfer":
      return statusOf({ statuses: [toVertexStatus(event, now)] });
    case "warning":
      return statusOf({ warnings: [toWarning(event)] });
  }
}

/** Replaces the digests of steps. */
export function withDigests(status: StatusResponse, change: (digest: string) => string): StatusResponse {
  const changed = <T extends { vertex: string }>(part: T): T => ({ ...part, vertex: change(part.vertex) });
  return {
    vertexes: status.vertexes.map((vertex) => ({
      ...vertex,
      digest: change(vertex.digest),
      inputs: vertex.inputs.map(change),
    })),
    statuses: status.statuses.map(changed),
    logs: status.logs.map(changed),
    warnings: status.warnings.map(changed),
  };
}

/** Converts a step. A cached one counts as started and completed at once, or clients would not show it. */
export function toVertex(step: StepStatus): Vertex {
  const { digest, inputs, name, cached = false, completed, error = "" } = step;
  const started = step.started ?? (cached || error !== "" ? completed : undefined);
  return {
    digest,
    inputs,
    name,
    cached,
    started: dateOf(started),
    completed: dateOf(completed),
    error: /^cancell?ed$/i.test(error) ? CANCELED : error,
  };
}

function toLog({ step, stream, data, time }: BuildEvent & { type: "output" }): VertexLog {
  return { vertex: step, stream, message: Buffer.from(data), timestamp: new Date(time) };
}

function toVertexStatus(event: BuildEvent & { type: "transfer" }, now: number): VertexStatus {
  const { id, step, current, total, started, completed } = event;
  return {
    id,
    vertex: step,
    // the action, which clients can look up without the id
    name: id.startsWith(TRANSFERRING) ? TRANSFERRING : "",
    current,
    total,
    timestamp: new Date(now),
    started: new Date(started),
    completed: dateOf(completed),
  };
}

function toWarning({ step, warning, dockerfile }: BuildEvent & { type: "warning" }): VertexWarning {
  const { rule, message, description, url, lines } = warning;
  const line = lines[0] ? ` (line ${lines[0].start})` : "";
  return {
    vertex: step,
    level: 1,
    short: Buffer.from(`${rule}: ${message}${line}`),
    detail: [Buffer.from(description)],
    url,
    info: { filename: dockerfile.name, data: Buffer.from(dockerfile.text), language: "Dockerfile" },
    ranges: lines.map(toRange),
  };
}

/** Converts lines of a Dockerfile to BuildKit's range of characters. */
export function toRange({ start, end }: { start: number; end: number }): SourceRange {
  return { start: { line: start, character: 0 }, end: { line: end, character: 0 } };
}

function dateOf(millis: number | undefined): Date | undefined {
  return millis === undefined ? undefined : new Date(millis);
}
