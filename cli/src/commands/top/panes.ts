import { followLog } from "@creel/shared/client/follow-log";
import { printable } from "@creel/shared/client/printable";
import { whyLines } from "../../output/why-lines.ts";
import type { Client } from "../../rest/client.ts";
import type { Pane } from "./model.ts";
import type { Row } from "./tables.ts";

const MAX_LOG_LINES = 2_000;
const WHY_INTERVAL_MS = 2_000;

/** The log of a service or task; `service` is the service's name. */
export function logPane(client: Client, { kind, id, name }: Row, service: string, redraw: () => void): Pane {
  const closed = new AbortController();
  const pane: Pane = {
    title: `Log of ${name}`,
    lines: [],
    follows: true,
    offset: 0,
    close: () => closed.abort(),
  };
  const add = (lines: string[]) => {
    pane.lines = pane.lines.concat(lines).slice(-MAX_LOG_LINES);
    // Preserve the position if the user has scrolled up.
    if (pane.offset > 0) pane.offset += lines.length;
    redraw();
  };
  const follow = async () => {
    const query = { id, service, search: "" };
    for await (const { Skipped, Lines } of followLog(client, query, closed.signal)) {
      const lines = Lines.map(({ Source, Text }) =>
        kind === "task" || Source === "" ? Text : `${Source} | ${Text}`,
      );
      add(Skipped > 0 ? [`[${Skipped} lines skipped]`, ...lines] : lines);
    }
    add(["[end of log]"]);
  };
  follow().catch((error: Error) => add([`[${printable(error.message)}]`]));
  return pane;
}

export function whyPane(client: Client, { kind, id, name }: Row, redraw: () => void): Pane {
  let timer: NodeJS.Timeout | undefined;
  let isClosed = false;
  const close = () => {
    isClosed = true;
    clearTimeout(timer);
  };
  const pane: Pane = { title: `creel why ${kind} ${name}`, lines: [], follows: false, offset: 0, close };
  const refresh = async () => {
    const response = client.call("GET /creel/why", { query: { [kind]: id } });
    pane.lines = (await response.then(whyLines, (error: Error) => [error.message])).map(printable);
    if (isClosed) return;
    timer = setTimeout(refresh, WHY_INTERVAL_MS);
    redraw();
  };
  void refresh();
  return pane;
}

export function keysPane(): Pane {
  const lines = [
    "Tab, 1, 2, 3     switch between nodes, services and tasks",
    "↑ ↓ j k          select; PgUp, PgDn, Home and End jump",
    "Enter            list only the tasks of the selected node or service",
    "l                follow the log of the selected service or task",
    "w                explain the state of the selection",
    "/                filter by name, state, role, mode or node",
    "s n c m t d      sort by state, name, CPU, memory, traffic, disk",
    "Esc              go back; clear the filter",
    "q                quit",
    "",
    "CPU: 100% is one core. A node's CPU and MEMORY cover the whole machine.",
  ];
  return { title: "Keys", lines, follows: false, offset: 0, close: () => {} };
}
