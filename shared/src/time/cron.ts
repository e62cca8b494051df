import { Cron } from "croner";
import { invalid, messageOf } from "../errors/error.ts";
import type { Millis } from "./clock.ts";

const MAX_LENGTH = 200;

/** Times as a crontab writes them, in a time zone. */
export interface Times {
  pattern: string;
  timeZone: string;
}

/**
 * The first of the times after `after`; undefined if none comes. A time of day that the change to summer time skips comes at that
 * change, and one that the change back repeats comes once.
 */
export function nextTime({ pattern, timeZone }: Times, after: Millis): Millis | undefined {
  // the tables of time zones take memory
  const zone = timeZone === "UTC" ? { utcOffset: 0 } : { timezone: timeZone };
  return new Cron(pattern, zone).nextRun(new Date(after))?.getTime();
}

/** Throws unless the times are valid and one of them comes. `what` names the setting. */
export function checkTimes(what: string, times: Times, now: Millis): void {
  const refuse = (cause: string) => invalid(`${what}="${times.pattern.slice(0, 60)}": ${cause}`);
  const form = 'write minute, hour, day, month and weekday, such as "0 3 * * *"';
  if (times.pattern.length > MAX_LENGTH || /:|^\s*$/.test(times.pattern)) throw refuse(form);
  try {
    nextTime({ pattern: "* * * * *", timeZone: times.timeZone }, now);
  } catch {
    throw refuse(`unknown time zone "${times.timeZone.slice(0, 60)}": use a name such as Europe/Berlin`);
  }
  let next: Millis | undefined;
  try {
    next = nextTime(times, now);
  } catch (error) {
    const cause = messageOf(error).replace(/^CronPattern: /, "");
    throw refuse(/configuration format/.test(cause) ? form : `${cause}; ${form}`);
  }
  if (next === undefined) throw refuse("this schedule never matches a date");
}

/** RFC 3339, as the REST API writes times. */
export function timeText(time: Millis): string {
  return new Date(time).toISOString();
}
