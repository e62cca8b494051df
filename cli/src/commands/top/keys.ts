// Keyboard handling for `creel top`.

import type { Key } from "node:readline";
import { printable } from "@creel/shared/client/printable";
import type { Client } from "../../rest/client.ts";
import type { Model } from "./model.ts";
import { keysPane, logPane, whyPane } from "./panes.ts";
import { KINDS, SORTS, type SortKey } from "./tables.ts";

const PAGE_ROWS = 10;
const ALL_ROWS = 1e9;
const MOVES: Record<string, number> = {
  up: -1,
  k: -1,
  down: 1,
  j: 1,
  pageup: -PAGE_ROWS,
  pagedown: PAGE_ROWS,
  home: -ALL_ROWS,
  end: ALL_ROWS,
};

/** The state and callbacks available to key handlers. */
export interface Session {
  model: Model;
  client: Client;
  redraw(): void;
  quit(): void;
}

export function pressKey(session: Session, key: Key): void {
  const { model } = session;
  model.notice = "";
  if (key.ctrl && key.name === "c") session.quit();
  else if (model.isTyping) typeFilter(model, key);
  else if (model.pane) pressInPane(model, key);
  else pressInTables(session, key);
}

function typeFilter(model: Model, { name, sequence = "", ctrl, meta }: Key): void {
  if (name === "escape") model.filter = "";
  if (name === "escape" || name === "return") model.isTyping = false;
  else if (name === "backspace") model.filter = [...model.filter].slice(0, -1).join("");
  else if (!ctrl && !meta && printable(sequence) === sequence) model.filter += sequence;
  model.resetSelection();
}

function pressInPane(model: Model, { name = "" }: Key): void {
  const pane = model.pane!;
  pane.offset += (MOVES[name] ?? 0) * (pane.follows ? -1 : 1);
  if (name !== "escape" && name !== "q") return;
  pane.close();
  model.pane = undefined;
}

function pressInTables({ model, client, redraw, quit }: Session, { name, sequence = "", shift }: Key): void {
  const key = name ?? sequence;
  const row = model.selected();
  if (MOVES[key]) model.move(MOVES[key]);
  else if (key === "q") quit();
  else if (key === "tab") model.moveFocus(shift ? -1 : 1);
  else if (/^[123]$/.test(key)) model.focus = KINDS[Number(key) - 1]!;
  else if (key === "/") model.isTyping = true;
  else if (key === "?" || key === "h") model.pane = keysPane();
  else if (Object.hasOwn(SORTS, key)) {
    model.sort = key as SortKey;
    model.resetSelection();
  } else if (key === "escape") {
    if (model.owner) [model.focus, model.owner] = [model.owner.kind, undefined];
    else model.filter = "";
  } else if (!row) return;
  else if (key === "w" || (key === "return" && row.kind === "task"))
    model.pane = whyPane(client, row, redraw);
  else if (key === "return") [model.owner, model.focus] = [row, "task"];
  else if (key === "l" && row.kind === "node")
    model.notice = "Select a service or task to see logs: Enter lists this node's tasks";
  else if (key === "l") {
    const service = model.overview.services.get(row.owners[1] ?? row.id);
    model.pane = logPane(client, row, service?.Name ?? "", redraw);
  }
}
