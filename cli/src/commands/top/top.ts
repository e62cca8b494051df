import { emitKeypressEvents, type Key } from "node:readline";
import { Overview } from "@creel/shared/overview";
import type { Context } from "../../context.ts";
import { watchForever, watchOnce } from "../../live/watch.ts";
import { pressKey } from "./keys.ts";
import { Model } from "./model.ts";
import { screenLines } from "./screen.ts";

/** The other screen, without a cursor and without wrapping; and back. */
const ENTER = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const LEAVE = "\x1b[?7h\x1b[?25h\x1b[?1049l";
const FRAME_MS = 30;
/** After this time, an Esc is not the start of another key's sequence. */
const ESCAPE_MS = 50;
const FILE_WIDTH = 110;

/** `creel top` without a container: the whole cluster, live on a terminal, else once. */
export async function topOfCluster(context: Context): Promise<void> {
  if (process.stdout.isTTY && process.stdin.isTTY) await showLive(context);
  else await printOnce(context);
}

async function printOnce({ client, print }: Context): Promise<void> {
  const model = new Model();
  const { overview } = model;
  for await (const changes of watchOnce(client, new AbortController().signal)) {
    overview.apply(changes);
    if (overview.nodeUsage.size + overview.missing.length >= overview.status!.Nodes.Total) break;
  }
  for (const line of screenLines(model, FILE_WIDTH, Number.POSITIVE_INFINITY)) print(line);
}

async function showLive({ client }: Context): Promise<void> {
  const { stdin, stdout } = process;
  const model = new Model();
  const over = new AbortController();
  const quit = () => over.abort();
  let frame: NodeJS.Timeout | undefined;
  const draw = () => {
    frame = undefined;
    const lines = screenLines(model, stdout.columns || 80, stdout.rows || 24);
    stdout.write(lines.map((line, i) => `\x1b[${i + 1}H\x1b[2K${line}`).join(""));
  };
  const redraw = () => {
    if (!over.signal.aborted) frame ??= setTimeout(draw, FRAME_MS);
  };
  const onKey = (_: unknown, key: Key) => {
    pressKey({ model, client, redraw, quit }, key);
    redraw();
  };
  const restore = () => {
    if (stdin.isRaw) stdout.write(LEAVE);
    stdin.setRawMode(false).pause();
  };
  try {
    for await (const news of watchForever(client, over.signal)) {
      // only now, as ssh may have asked for a password
      if (!stdin.isRaw) {
        emitKeypressEvents(stdin, { escapeCodeTimeout: ESCAPE_MS } as never);
        stdin.setRawMode(true).on("keypress", onKey).on("end", quit);
        stdout.on("resize", redraw).write(ENTER);
        process.on("SIGTERM", quit).on("exit", restore);
      }
      model.lost = news instanceof Error ? news.message : "";
      if (!(news instanceof Error)) {
        if (news.Caller) model.overview = new Overview();
        model.overview.apply(news);
      }
      redraw();
    }
  } finally {
    quit();
    clearTimeout(frame);
    model.pane?.close();
    restore();
  }
}
