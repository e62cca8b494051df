import { plural } from "@creel/shared/amounts";
import type { Alert, AlertMessage } from "@creel/shared/api/alerts";
import type { Subject } from "@creel/shared/api/status";
import type { AlertProblem, AlertReceiver, QueuedAlertMessage } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { fromStoredProblem } from "@creel/shared/kinds/alerts";
import { dashboardUrl } from "@creel/shared/kinds/dashboard";
import { href, hrefOf } from "@creel/shared/pages";
import { clusterName, DEFAULT_NAME } from "../../../diagnostics/status/cluster-name.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import type { WebhookRequest } from "./webhook.ts";

/** Below the limits of Slack (characters), Discord (2,000 characters) and ntfy (4,096 bytes). */
const MAX_BYTES = { slack: 3_000, discord: 1_900, ntfy: 4_000 };
const MAX_TITLE = 200;

type Content = Pick<QueuedAlertMessage, "id" | "time" | "begun" | "ended">;

/** `dropped`: the number of earlier messages that the receiver has missed. */
export function alertMessage(
  view: StoreView,
  { id, time, begun, ended }: Content,
  dropped = 0,
): AlertMessage {
  const alerts = (problems: AlertProblem[], State: Alert["State"]) =>
    problems.map(fromStoredProblem).map((each) => ({ ...each, State, ...linkTo(view, each.Subject) }));
  const Alerts = [...alerts(begun, "firing"), ...alerts(ended, "resolved")];
  const Cluster = clusterName(view);
  const heading = ({ State, Summary }: Alert) => (State === "firing" ? Summary : `Resolved: ${Summary}`);
  const [first, ...others] = Alerts;
  const headline = first ? heading(first) : "This is a test: alerts of this cluster arrive here";
  const more = others.length > 0 ? ` (and ${others.length} more)` : "";
  const Title = `[${Cluster === DEFAULT_NAME ? "Creel" : Cluster}] ${headline}${more}`;
  const lines = Alerts.flatMap((alert) => [
    ...(alert === first ? [] : [heading(alert)]),
    // the link comes first, since long messages are cut off
    ...(alert.State === "firing" ? [alert.URL ?? [], alert.Causes].flat().map((line) => `  ${line}`) : []),
  ]);
  if (dropped > 0) lines.push(`(${plural(dropped, "earlier message")} could not be delivered)`);
  const Text = [Title, ...lines].join("\n");
  return { ID: id, Cluster, Time: new Date(time).toISOString(), Title, Text, Alerts };
}

/** A problem of a site links to its service, whose page has the logs and the rollback. */
function linkTo(view: StoreView, subject: Subject): Pick<Alert, "URL"> {
  const dashboard = dashboardUrl(view);
  const service = subject.Kind === "route" ? view.service(subject.ID) : undefined;
  const page = service ? href("services", service.spec.name) : hrefOf(subject);
  return dashboard ? { URL: `${dashboard}/${page}` } : {};
}

/** Formats a message for the receiver's service. User-controlled text is never interpreted as markup or a mention. */
export function webhookRequest({ url, format }: AlertReceiver, message: AlertMessage): WebhookRequest {
  const json = (body: unknown) => ({
    url,
    headers: { "content-type": "application/json" },
    body: JSON.stringify(body),
  });
  switch (format) {
    case "heartbeat":
      return { url, headers: {} };
    case "slack": {
      const escaped = message.Text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
      return json({ text: truncate(escaped, MAX_BYTES.slack), mrkdwn: false, unfurl_links: false });
    }
    case "discord": {
      const links = new Set(message.Alerts.flatMap(({ URL }) => (URL ? `  ${URL}` : [])));
      // an escaped link would break, and the brackets prevent its preview
      const escaped = message.Text.split("\n")
        .map((line) => (links.has(line) ? `  <${line.trim()}>` : line.replace(/[\\*_~`|<>[\]#]/g, "\\$&")))
        .join("\n");
      return json({ content: truncate(escaped, MAX_BYTES.discord), allowed_mentions: { parse: [] } });
    }
    case "ntfy":
      return ntfyRequest(url, message);
    case "email":
      return {
        url,
        headers: { subject: titleLine(message.Title), "auto-submitted": "auto-generated" },
        body: message.Text,
      };
    default:
      return json(message);
  }
}

function ntfyRequest(url: string, { Title, Text, Alerts }: AlertMessage): WebhookRequest {
  const firing = Alerts.filter(({ State }) => State === "firing");
  const headers = {
    "content-type": "text/plain; charset=utf-8",
    title: headerText(Title),
    priority: firing.some(({ Severity }) => Severity === "critical") ? "high" : "default",
    tags: firing.length > 0 ? "warning" : "white_check_mark",
    ...(Alerts[0]?.URL && { click: Alerts[0].URL }),
  };
  return { url, headers, body: truncate(Text.slice(Title.length + 1) || Title, MAX_BYTES.ntfy) };
}

/** Headers carry only ASCII, so other text is encoded as in RFC 2047, which ntfy decodes. */
function headerText(text: string): string {
  const line = titleLine(text);
  return /[^ -~]|=\?/.test(line) ? `=?UTF-8?B?${Buffer.from(line).toString("base64")}?=` : line;
}

function titleLine(text: string): string {
  return text
    .replace(/\p{Cc}+/gu, " ")
    .slice(0, MAX_TITLE)
    .toWellFormed();
}

function truncate(text: string, bytes: number): string {
  if (Buffer.byteLength(text) <= bytes) return text;
  const rest = "…\n(see 'creel status')";
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(bytes - Buffer.byteLength(rest)));
  // a part of a link would lead to another page
  return text.slice(0, read).replace(/\n {2}<?https:\S*$/, "\n") + rest;
}
