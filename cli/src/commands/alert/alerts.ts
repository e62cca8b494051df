import type { AlertList, AlertSilence } from "@creel/shared/api/alerts";
import { printable } from "@creel/shared/client/printable";
import { invalid } from "@creel/shared/errors";
import { type Command, Option } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { Exit } from "../../error.ts";
import { readTextFile } from "../../options/files.ts";
import { parseDuration } from "../../options/values.ts";
import { ago, humanDuration, plural } from "../../output/format.ts";
import { type JsonOptions, jsonOption, printReport } from "../../output/report.ts";
import { terminalWidth } from "../../output/style.ts";
import { formatTable } from "../../output/text-table.ts";

const HOUR_NANOS = 3600e9;

export function add(command: Command, bind: Bind): void {
  const format = new Option(
    "--format <format>",
    "payload format (default: detected from the URL, otherwise json)",
  );
  command
    .argument("<url>", "webhook URL, or smtp:// or smtps:// URL for email; - reads it from stdin")
    .option("--name <name>", "name of the receiver")
    .addOption(format.choices(["json", "slack", "discord", "ntfy"]).conflicts("heartbeat"))
    .option(
      "--heartbeat",
      "instead of alerts, send a GET request every minute while the cluster has a leader",
    )
    .action(
      bind(
        async (
          { client, print }: Context,
          url: string,
          o: { name?: string; format?: string; heartbeat?: boolean },
        ) => {
          const URL = url === "-" ? readTextFile(url) : url;
          const body = { URL, Name: o.name, Format: o.heartbeat ? "heartbeat" : o.format };
          print((await client.call("POST /creel/alerts/receivers", { body })).Name);
        },
      ),
    );
  examples(
    command,
    "creel alert add https://hooks.slack.com/services/T000/B000/XXXX",
    "creel alert add --format ntfy --name phone https://push.example/my-topic",
    "creel alert add 'smtp://creel@example.com:PASSWORD@mail.example.com?to=ops@example.com'",
    "creel alert add --heartbeat https://monitor.example/ping/1234",
  );
}

export function ls(command: Command, bind: Bind): void {
  command
    .option("-q, --quiet", "print only receiver names")
    .option("--json", "print JSON")
    .action(
      bind(async ({ client, print }: Context, o: { quiet?: boolean; json?: boolean }) => {
        const list = await client.call("GET /creel/alerts");
        if (o.json) print(JSON.stringify(list, undefined, 2));
        else if (o.quiet) for (const { Name } of list.Receivers) print(Name);
        else print(listText(list));
      }),
    );
  examples(command, "creel alert ls");
}

function listText({ Receivers, Silences, Firing }: AlertList): string {
  const table = (rows: string[][]) =>
    formatTable(
      rows.map((row) => row.map(printable)),
      { width: terminalWidth() },
    );
  const receivers = Receivers.map(({ Name, Format, Origin, Waiting, Untried, Error: error }) => {
    const waiting = Waiting > 0 ? `${plural(Waiting, "message")} waiting` : "";
    return [
      Name,
      Format,
      Origin,
      [waiting, error].filter(Boolean).join(": ") || (Untried ? "not contacted yet" : "ok"),
    ];
  });
  const alerts = Firing.map(({ Summary, Severity, Since }) => [Summary, Severity, ago(Since)]);
  return [
    table([["RECEIVER", "FORMAT", "ADDRESS", "STATE"], ...receivers]),
    ...(alerts.length > 0 ? [table([["ALERT", "SEVERITY", "SINCE"], ...alerts])] : []),
    ...(Silences.length > 0 ? [Silences.map(silenceText).join("\n")] : []),
  ].join("\n\n");
}

function silenceText({ Subject, Until }: AlertSilence): string {
  const remaining = humanDuration(Date.parse(Until) - Date.now() + 1000).toLowerCase();
  return `New alerts are silenced${Subject && ` for ${printable(Subject)}`} until ${Until.replace(/\.\d+/, "")} (${remaining})`;
}

export function rm(command: Command, bind: Bind): void {
  command.argument("<receiver...>").action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        await context.client.call("DELETE /creel/alerts/receivers/:name", { params: { name } });
        return name;
      }),
    ),
  );
  examples(command, "creel alert rm slack");
}

export function test(command: Command, bind: Bind): void {
  jsonOption(command)
    .argument("[receiver]", "receiver to test (default: all)")
    .action(
      bind(async (context: Context, name: string | undefined, o: JsonOptions) => {
        const results = await context.client.call("POST /creel/alerts/test", { query: { name } });
        if (results.length === 0)
          throw invalid("no receiver is configured: add one with creel alert add URL");
        const lines = results.map(
          ({ Name, Error: error }) => `${Name}: ${error ? `failed: ${printable(error)}` : "delivered"}`,
        );
        printReport(context, o, results, lines);
        if (results.some((result) => result.Error)) throw new Exit(1);
      }),
    );
  examples(command, "creel alert test", "creel alert test slack");
}

export function silence(command: Command, bind: Bind): void {
  command
    .argument("[name]", 'service, stack, node, hostname or "backups" (default: everything)')
    .addOption(
      new Option("--for <duration>", "duration of the silence (default: 1h)")
        .argParser(parseDuration)
        .conflicts("end"),
    )
    .option("--end", "end the silence now")
    .action(
      bind(
        async ({ client, print }: Context, name: string | undefined, o: { for?: number; end?: boolean }) => {
          const Seconds = o.end ? 0 : (o.for ?? HOUR_NANOS) / 1e9;
          const created = await client.call("POST /creel/alerts/silences", {
            body: { Subject: name, Seconds },
          });
          print(Seconds > 0 ? silenceText(created) : `Alerts resumed${name ? ` for ${name}` : ""}`);
        },
      ),
    );
  examples(command, "creel alert silence --for 2h node2", "creel alert silence", "creel alert silence --end");
}
