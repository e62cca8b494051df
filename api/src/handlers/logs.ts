import type { ApiContext } from "../context.ts";
import { text, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, MULTIPLEXED_STREAM, openStream, write } from "../http/stream.ts";
import { logsRequest } from "../map/logs.ts";
import { type LogLine, render } from "../service-logs/lines.ts";
import { LogSearch } from "../service-logs/search.ts";
import { selectLogs } from "../service-logs/selection.ts";

const NEWLINE = Buffer.from("\n");

/** The logs of services and stacks, including the retained logs of removed tasks. */
export function logHandlers(rest: RestTable, context: ApiContext): void {
  rest.add("GET /creel/logs", "read:service", async ({ query }, reply) => {
    const options = { ...logsRequest("", query), pattern: text(query, "grep") };
    const view = await context.cluster.view({ linearizable: true });
    const selection = selectLogs(view, text(query, "stack"), texts(query, "service"));
    const search = new LogSearch(context, selection, options, disconnectSignal(reply.raw));
    await search.begin(view);
    const response = openStream(reply, MULTIPLEXED_STREAM);
    const format = ([line, details]: [LogLine, string]) =>
      options.details
        ? render(withNewline(line), details, options.timestamps, false)
        : render(line, "", options.timestamps, false);
    for await (const batch of search.batches())
      if (batch.length > 0 && !(await write(response, Buffer.concat(batch.map(format))))) break;
    response.end();
  });
}

/** A task's last line may lack a newline, and the next line's details would then appear to be part of it. */
function withNewline(line: LogLine): LogLine {
  return line.text.at(-1) === 10 ? line : { ...line, text: Buffer.concat([line.text, NEWLINE]) };
}
