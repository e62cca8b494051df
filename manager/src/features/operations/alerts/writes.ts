import { conflict, invalid } from "@creel/shared";
import type { AlertFormat } from "@creel/shared/api/alerts";
import { ALERT_RECEIVERS, ALERT_SILENCES, MAX_SILENCE_DAYS } from "@creel/shared/kinds/alerts";
import { parseSmtpUrl } from "@creel/shared/smtp-url";
import { type WriteCheck, writable } from "../../../control/writes.ts";

const FORMATS: AlertFormat[] = ["json", "slack", "discord", "ntfy", "email", "heartbeat"];
const MAX_RECEIVERS = 16;
const MAX_SILENCES = 256;
const NAME = /^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,62}$/;

/** Validates users' writes of receivers and silences. */
export const ALERT_WRITES: WriteCheck[] = [
  writable(ALERT_RECEIVERS, ({ id, url, format }, stored, { view }) => {
    if (stored?.url === url && stored.format === format) return;
    if (format === "email") parseSmtpUrl(url);
    else if (!/^https?:$/.test(URL.parse(url)?.protocol ?? ""))
      throw invalid(
        "a receiver's URL must begin with https:// or http://, or for email with smtp:// or smtps://",
      );
    if (!FORMATS.includes(format)) throw invalid(`the format must be one of ${FORMATS.join(", ")}`);
    if (!NAME.test(id))
      throw invalid("a receiver's name has up to 63 letters, digits, dots, hyphens and underscores");
    const receivers = view.list(ALERT_RECEIVERS);
    const same = receivers.find((each) => each.url === url);
    if (same) throw conflict(`receiver ${same.id} has this URL already`);
    if (receivers.length >= MAX_RECEIVERS)
      throw invalid(`a cluster can have at most ${MAX_RECEIVERS} receivers`);
  }),
  writable(ALERT_SILENCES, ({ until }, stored, { view, clock }) => {
    // in whole days, since the managers' clocks differ
    if (Math.floor((until - clock.now()) / 86_400_000) > MAX_SILENCE_DAYS)
      throw invalid(`a silence lasts for at most ${MAX_SILENCE_DAYS} days`);
    if (!stored && view.of(ALERT_SILENCES).size >= MAX_SILENCES)
      throw invalid(`a cluster can have at most ${MAX_SILENCES} silences`);
  }),
];
