import { once } from "node:events";
import { connect } from "node:net";
import { hostname } from "node:os";
import { parseSmtpUrl, type SmtpTarget } from "@creel/shared/smtp-url";
import type { NodemailerError } from "nodemailer";
import type { CallWebhook, WebhookFailure, WebhookRequest } from "./webhook.ts";

/** Longer than for webhooks: mail servers delay their greeting on purpose. */
const TIMEOUT_MS = 30_000;

/** Sends a request's body to the recipients in its SMTP URL. */
export const sendEmail: CallWebhook = async (request, signal) => {
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  let target: SmtpTarget | undefined;
  try {
    target = parseSmtpUrl(request.url);
    const { rejected, rejectedErrors } = await submit(target, request, AbortSignal.any([signal, timeout]));
    if (rejected.length === 0) return undefined;
    const reply = replyText(rejectedErrors?.[0]?.response ?? "", target);
    return {
      message: `the server rejected the recipient ${rejected.join(", ")} (${reply})`,
      isPartial: true,
    };
  } catch (error) {
    if (timeout.aborted) return { message: `no response within ${TIMEOUT_MS / 1000} s` };
    return failureOf(error as NodemailerError, target);
  }
};

/** Returns the recipients that the server rejected while it accepted others. */
async function submit(
  { host, port, implicitTls, login, from, to }: SmtpTarget,
  { headers, body }: WebhookRequest,
  signal: AbortSignal,
): Promise<{ rejected: string[]; rejectedErrors?: NodemailerError[] | undefined }> {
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
      name: greetingName(hostname(), from),
      host,
      port,
      secure: implicitTls,
      requireTLS: login !== undefined,
      auth: login,
    };
    return await createTransport(options).sendMail({ from, to, headers, text: body });
  } finally {
    connection.destroy();
  }
}

/** The name in EHLO. Many servers reject one that is not fully qualified, so the sender's domain completes it. */
export function greetingName(host: string, from: string): string {
  const name = host.replace(/[^a-z\d.-]/gi, "-");
  const isQualified = name.includes(".") && !/\.local(domain|host)?$/.test(name);
  return isQualified ? name : `${name.split(".")[0]}.${from.slice(from.indexOf("@") + 1)}`;
}

/** A reply as one line. Only its status if it has the password, plain or encoded as in a login. */
function replyText(response: string, target: SmtpTarget | undefined): string {
  const { user = "", pass = "" } = target?.login ?? {};
  const encoded = [pass, `\0${user}\0${pass}`].map((text) =>
    Buffer.from(text).toString("base64").replaceAll("=", ""),
  );
  const hasPassword = pass !== "" && [pass, ...encoded].some((each) => response.includes(each));
  return hasPassword || !/^\d{3}/.test(response)
    ? statusOf(response)
    : response
        .replace(/[\s\p{C}]+/gu, " ")
        .trim()
        .slice(0, 300);
}

const statusOf = (response: string): string =>
  /^\d{3}(?:[ -]\d\.\d{1,3}\.\d{1,3})?/.exec(response)?.[0] ?? "not SMTP";

/** Omits the text of the reply to a login, which may echo the password in any encoding. */
function failureOf(
  { code, command, message, response, responseCode = 0 }: NodemailerError,
  target: SmtpTarget | undefined,
): WebhookFailure {
  if (!response) return { message: (message || String(code)).trim().slice(0, 300) };
  const status = code === "EAUTH" ? statusOf(response) : replyText(response, target);
  const causes: Record<string, string> = {
    STARTTLS: "refused STARTTLS, so no password or message was sent",
    "MAIL FROM": "rejected the sender",
    "RCPT TO": "rejected the recipients",
    DATA: "rejected the message",
  };
  const cause = code === "EAUTH" ? "rejected the login" : (causes[command ?? ""] ?? "refused the connection");
  return { message: `the server ${cause} (${status})`, isPermanent: responseCode >= 500 };
}
