import { Cron } from "croner";
import { invalid, messageOf } from "../errors/error.ts";
import type { Millis } from "./clock.ts";

const MAX_LENGTH = 200;

/** A cron expression with its time zone. */
export interface CronSchedule {
  pattern: string;
  timeZone: string;
}

/**
 * The first occurrence after `after`; undefined if there is none. A time skipped by a daylight saving change occurs at the
 * change, and a repeated time occurs only once.
 */
export function nextTime({ pattern, timeZone }: CronSchedule, after: Millis): Millis | undefined {
  // avoid loading the time zone tables for UTC
  const zone = timeZone === "UTC" ? { utcOffset: 0 } : { timezone: timeZone };
  return new Cron(pattern, zone).nextRun(new Date(after))?.getTime();
}

/** Throws unless the schedule is valid and has a future occurrence. `what` names the setting. */
export function checkCronSchedule(what: string, schedule: CronSchedule, now: Millis): void {
  const invalidSchedule = (cause: string) => invalid(`${what}="${schedule.pattern.slice(0, 60)}": ${cause}`);
  const form = 'write minute, hour, day, month and weekday, such as "0 3 * * *"';
  if (schedule.pattern.length > MAX_LENGTH || /:|^\s*$/.test(schedule.pattern)) throw invalidSchedule(form);
  try {
    nextTime({ pattern: "* * * * *", timeZone: schedule.timeZone }, now);
  } catch {
    throw invalidSchedule(
      `unknown time zone "${schedule.timeZone.slice(0, 60)}": use a name such as Europe/Berlin`,
    );
  }
  let next: Millis | undefined;
  try {
    next = nextTime(schedule, now);
  } catch (error) {
    const cause = messageOf(error).replace(/^CronPattern: /, "");
    throw invalidSchedule(/configuration format/.test(cause) ? form : `${cause}; ${form}`);
  }
  if (next === undefined) throw invalidSchedule("this schedule never matches a date");
}

/** RFC 3339, as the REST API writes times. */
export function timeText(time: Millis): string {
  return new Date(time).toISOString();
}
