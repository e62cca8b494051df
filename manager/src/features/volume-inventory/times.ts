import type { Millis } from "@creel/shared";
import { timeText } from "@creel/shared/cron";

/** RFC 3339, rounded down to a second. */
export function formatToSecond(time: Millis): string {
  return `${timeText(time).slice(0, 19)}Z`;
}

/** Such as `2027-03-02 14:05 UTC`. */
export const formatToMinute = (time: Millis): string =>
  `${timeText(time).slice(0, 16).replace("T", " ")} UTC`;
