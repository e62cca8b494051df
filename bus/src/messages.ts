/** A message for the bus: one JSON document, or several with a newline after each. */
export interface Message {
  subject: string;
  /** Identifies the message if it is sent twice. */
  id: string;
  body: string;
  /** Called when a server has the message. */
  onSent?: () => void;
}

/** Above a body's length, for the headers of a message. */
const HEADERS = 512;

interface LogLine {
  log: string;
  stream: string;
  time: string;
}

/**
 * Splits a message into parts that a server with the limit `max` accepts. Lines of logs that are too long become several
 * entries, of which only the last ends with a newline, as in the files of the driver json-file. Attributes of events that are
 * too long are cut. `lost` counts documents that cannot be made to fit.
 */
export function split(message: Message, max: number): { parts: Message[]; lost: number } {
  const room = Math.max(max - HEADERS, 0);
  if (Buffer.byteLength(message.body) <= room) return { parts: [message], lost: 0 };
  const bodies: string[] = [];
  let body = "";
  let length = 0;
  let lost = 0;
  const lines = message.body.split(/(?<=\n)/).flatMap((line) => {
    const shorter = Buffer.byteLength(line) <= room ? [line] : shorten(line, room);
    if (shorter.length === 0) lost++;
    return shorter;
  });
  for (const line of lines) {
    const size = Buffer.byteLength(line);
    if (length + size > room) {
      bodies.push(body);
      [body, length] = ["", 0];
    }
    body += line;
    length += size;
  }
  if (body !== "") bodies.push(body);
  const parts = bodies.map((part, index): Message => {
    const { subject, id } = message;
    return { subject, id: `${id}/${index}`, body: part };
  });
  const last = parts.at(-1);
  if (last && message.onSent) last.onSent = message.onSent;
  return { parts, lost };
}

function shorten(line: string, room: number): string[] {
  const document: unknown = JSON.parse(line);
  const { log, Actor } = document as Partial<LogLine> & { Actor?: { Attributes: Record<string, string> } };
  if (log !== undefined) return shortenLog(document as LogLine, room);
  if (Actor === undefined) return [];
  // texts like the time keep their exact form
  const attributes = JSON.stringify(Actor.Attributes);
  const name = (Actor.Attributes.name ?? "").slice(0, 100);
  const cut = line.replace(attributes, () => JSON.stringify({ name, truncated: "true" }));
  return Buffer.byteLength(cut) <= room ? [cut] : [];
}

function shortenLog(entry: LogLine, room: number): string[] {
  const empty = Buffer.byteLength(`${JSON.stringify({ ...entry, log: "" })}\n`);
  // a character takes at most six bytes in JSON
  const step = Math.floor((room - empty) / 6);
  if (step < 2) return [];
  const parts: string[] = [];
  for (let at = 0; at < entry.log.length; ) {
    let end = Math.min(at + step, entry.log.length);
    // not between the halves of a character
    if (end < entry.log.length && /[\uD800-\uDBFF]/.test(entry.log.charAt(end - 1))) end--;
    parts.push(`${JSON.stringify({ ...entry, log: entry.log.slice(at, end) })}\n`);
    at = end;
  }
  return parts;
}
