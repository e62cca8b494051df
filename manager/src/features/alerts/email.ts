import { once } from "node:events";
import { connect } from "node:net";
import { parseSmtpUrl, type SmtpTarget } from "@creel/shared/smtp-url";
import type { NodemailerError } from "nodemailer";
import type { CallWebhook, WebhookFailure, WebhookRequest } from "./webhook.ts";

/** Longer than for webhooks: mail servers delay their greeting on purpose. */
const TIMEOUT_MS = 30_000;

/** Sends a request's body to the recipients in its SMTP URL. */
export const sendEmail: CallWebhook = async (request, signal) => {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  try {
    const rejected = await submit(parseSmtpUrl(request.url), request, AbortSignal.any([signal, timeout]));
    if (rejected.length === 0) return undefined;
    return { message: `the server rejected the recipient ${rejected.join(", ")}`, isPartial: true };
  } catch (error) {
    if (timeout.aborted) return { message: `no response within ${TIMEOUT_MS / 1000} s` };
    return failureOf(error as NodemailerError);
  }
};

/** Returns the recipients that the server rejected while it accepted others. */
async function submit(
  { host, port, implicitTls, login, from, to }: SmtpTarget,
  { headers, body }: WebhookRequest,
  signal: AbortSignal,
): Promise<string[]> {
  const { createTransport } = await import("nodemailer");
  // the library cannot abort a connection that it has opened itself
  const connection = connect({ host, port, signal });
  try {
    await once(
      connection.on("error", () => {}),
      "connect",
    );
    const options = {
      connection,
      host,
      port,
      secure: implicitTls,
      requireTLS: login !== undefined,
      auth: login,
    };
    return (await createTransport(options).sendMail({ from, to, headers, text: body })).rejected;
  } finally {
    connection.destroy();
  }
}

/** Omits the text of the server's replies, which may echo the password in any encoding. */
function failureOf({ code, command, message, response, responseCode = 0 }: NodemailerError): WebhookFailure {
  if (!response) return { message: (message || String(code)).trim().slice(0, 300) };
  const status = /^\d{3}(?:[ -]\d\.\d{1,3}\.\d{1,3})?/.exec(response)?.[0] ?? "not SMTP";
  const causes: Record<string, string> = {
    STARTTLS: "refused STARTTLS, so no password or message was sent",
    "MAIL FROM": "rejected the sender",
    "RCPT TO": "rejected the recipients",
    DATA: "rejected the message",
  };
  const cause = code === "EAUTH" ? "rejected the login" : (causes[command ?? ""] ?? "refused the connection");
  return { message: `the server ${cause} (${status})`, isPermanent: responseCode >= 500 };
}
