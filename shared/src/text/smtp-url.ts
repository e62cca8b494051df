import { invalid } from "../errors/error.ts";

const FORM = "smtp://USER:PASSWORD@HOST:PORT?from=ADDRESS&to=ADDRESS";
const ADDRESS = /^[\w.!#$%&'*+/=?^`{|}~-]+@[a-z\d.-]+$/i;

/** A mail server, and the envelope of the messages to send through it. */
export interface SmtpTarget {
  host: string;
  port: number;
  /** TLS from the first byte, instead of STARTTLS. */
  implicitTls: boolean;
  login: { user: string; pass: string } | undefined;
  from: string;
  to: string[];
}

/** Whether the text has the scheme `smtp` or `smtps`. It may still be invalid. */
export function isSmtpUrl(text: string): boolean {
  return /^smtps?:/i.test(text);
}

/** Errors quote nothing, since any part of a mistyped URL may be the password. */
export function parseSmtpUrl(text: string): SmtpTarget {
  const url = URL.parse(text);
  if (!isSmtpUrl(text) || !url?.hostname || url.pathname.length > 1 || url.hash !== "") throw malformed();
  // a plus sign is part of an address, not a space
  const query = new URLSearchParams(url.search.replaceAll("+", "%2B"));
  if ([...query.keys()].some((name) => name !== "from" && name !== "to")) throw malformed();
  const [user, pass] = [decode(url.username), decode(url.password)];
  if ((user === "") !== (pass === ""))
    throw invalid("an email URL needs both a user and a password, or neither");
  const to = query.getAll("to").flatMap((list) => list.split(","));
  if (to.length === 0 || !to.every((address) => ADDRESS.test(address)))
    throw invalid("an email URL needs valid recipients, such as ?to=ann@example.com,bob@example.com");
  const from = query.get("from") ?? user;
  if (!ADDRESS.test(from))
    throw invalid("an email URL needs a valid sender, such as &from=creel@example.com");
  const implicitTls = url.protocol === "smtps:" || url.port === "465";
  return {
    host: url.hostname.replace(/^\[|\]$/g, ""),
    port: Number(url.port || (implicitTls ? 465 : 587)),
    implicitTls,
    login: user === "" ? undefined : { user, pass },
    from,
    to,
  };
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw malformed();
  }
}

function malformed(): Error {
  return invalid(`an email URL has the form ${FORM}; percent-encode any / ? # % in the password`);
}
