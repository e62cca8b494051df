import type { Explanation } from "@creel/shared/api/why";
import { humanDuration } from "./format.ts";

/** Formats the causes, newest first, each with its age. */
export function whyLines({ Now, Summary, Causes }: Explanation): string[] {
  const now = Date.parse(Now);
  const rows = Causes.map((cause) => {
    const at = cause.At === undefined ? "" : `${humanDuration(now - Date.parse(cause.At)).toLowerCase()} ago`;
    const until =
      cause.Until === undefined
        ? ""
        : ` (${humanDuration(Date.parse(cause.Until) - now).toLowerCase()} more)`;
    return [at, `${taskNames(cause.Tasks, cause.Count)}${cause.Text}${until}`] as const;
  });
  const width = Math.max(0, ...rows.map(([at]) => at.length));
  return [Summary, ...rows.map(([at, text]) => `  ${at.padEnd(width)}  ${text}`)];
}

function taskNames(tasks: string[] = [], count = 0): string {
  if (tasks.length === 0) return "";
  const more = count - tasks.length;
  return `${tasks.join(", ")}${more > 0 ? ` and ${more} more` : ""}: `;
}
