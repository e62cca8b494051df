import { spawn } from "node:child_process";
import { watchOnce } from "@creel/shared/client/watch";
import { type Command, InvalidArgumentError } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { parseWholeNumber } from "../../options/values.ts";
import { requireSupportedRelease } from "../../rest/release.ts";
import { backendOf } from "./backend.ts";

/** `creel dashboard` */
export function dashboard(command: Command, bind: Bind): void {
  command
    .option("--port <port>", "port on 127.0.0.1 (default: a free port)", parsePort)
    .option("--no-open", "print the URL without opening a browser")
    .action(bind(run));
  examples(command, "creel dashboard", "creel --context prod dashboard --port 7700 --no-open");
}

function parsePort(text: string): number {
  const port = parseWholeNumber(text);
  if (port > 65_535) throw new InvalidArgumentError("expected a port from 1 to 65535");
  return port;
}

async function run({ client, print, warn }: Context, o: { port?: number; open: boolean }): Promise<void> {
  await requireSupportedRelease(client);
  // Connect once, so that a wrong context or a non-manager node is reported in the terminal instead of the browser.
  for await (const _ of watchOnce(client, new AbortController().signal)) break;
  // Imported lazily: the page is built separately, and `--help` does not need it.
  const { serveDashboard } = await import("@creel/dashboard/server/local");
  const { address, singleUseAddress } = await serveDashboard(backendOf(client), o.port ?? 0);
  print(address);
  warn(
    "The dashboard is running; press Ctrl-C to stop it. Anyone on this machine with the URL has your permissions.",
  );
  // Pass the single-use URL, because other local users can read the browser's command line.
  if (o.open) openBrowser(singleUseAddress, () => warn("Could not start a browser: open the URL manually."));
}

function openBrowser(address: string, onFailure: () => void): void {
  const openers: Record<string, string[]> = {
    darwin: ["open"],
    win32: ["rundll32", "url.dll,FileProtocolHandler"],
  };
  const [program = "xdg-open", ...args] = process.env.BROWSER
    ? [process.env.BROWSER]
    : (openers[process.platform] ?? []);
  spawn(program, [...args, address], { stdio: "ignore", detached: true })
    .on("error", onFailure)
    .on("exit", (status) => status !== 0 && onFailure())
    .unref();
}
