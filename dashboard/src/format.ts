import { cluster } from "./cluster.ts";

/** The unit is the one that suits `largest`, so that all values of an axis can share it. */
function scaled(value: number, largest: number, base: number, units: string[]): string {
  const power = Math.max(0, Math.min(Math.floor(Math.log(largest) / Math.log(base)), units.length - 1));
  const shown = value / base ** power;
  return `${shown >= 100 ? Math.round(shown) : Number(shown.toPrecision(3))} ${units[power]}`;
}

export const bytes = (value: number, largest = value) =>
  scaled(value, largest, 1024, ["B", "KiB", "MiB", "GiB", "TiB"]);
export const rate = (value: number, largest = value) =>
  scaled(Math.round(value), Math.round(largest), 1000, ["B/s", "kB/s", "MB/s", "GB/s"]);
export const perSecond = (value: number) => `${Number(value.toPrecision(3)).toLocaleString("en")}/s`;
export const latency = (seconds: number, largest = seconds) =>
  scaled(seconds * 1000, largest * 1000, 1000, ["ms", "s"]);
export const count = (value: number) => value.toLocaleString("en");

/** 100 % is one core. */
export function cpu(cores: number, largest = cores): string {
  if (largest >= 2) return plural(Number(cores.toPrecision(3)), "core");
  return `${count(Number((cores * 100).toFixed(cores < 0.01 ? 2 : cores < 1 ? 1 : 0)))} %`;
}

export function plural(number: number, noun: string): string {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/** "3 min ago" or "in 2 days", by the manager's clock. */
export function relative(time: string): string {
  const ahead = (Date.parse(time) - cluster.now) / 1000;
  const seconds = Math.abs(ahead);
  if (seconds < 5) return "just now";
  const [size, unit] =
    seconds < 60
      ? [1, "s"]
      : seconds < 3600
        ? [60, "min"]
        : seconds < 172_800
          ? [3600, "h"]
          : [86_400, "days"];
  const text = `${Math.floor(seconds / size)} ${unit}`;
  return ahead > 0 ? `in ${text}` : `${text} ago`;
}

export function duration(ms: number): string {
  if (ms < 120_000) return `${Number((ms / 1000).toFixed(ms < 10_000 ? 1 : 0))} s`;
  return ms < 7_200_000 ? `${Math.round(ms / 60_000)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

export function timeOfDay(time: string | number, withSeconds = true): string {
  return new Date(time).toTimeString().slice(0, withSeconds ? 8 : 5);
}

/** "Mon 4" */
export function day(time: string | number): string {
  const date = new Date(time);
  return `${date.toLocaleDateString("en", { weekday: "short" })} ${date.getDate()}`;
}

/** Formats a time, including the day unless it is today. */
export function moment(time: number, withSeconds = true): string {
  const isToday = new Date(time).toDateString() === new Date().toDateString();
  return isToday ? timeOfDay(time, withSeconds) : `${day(time)}, ${timeOfDay(time, false)}`;
}

/** "2027-03-02 14:05:30", in the browser's time zone. */
export function dateTime(time: string, withSeconds = true): string {
  return `${new Date(time).toLocaleDateString("sv")} ${timeOfDay(time, withSeconds)}`;
}

/** Converts the times in a text of the managers, which are in UTC, to the browser's time zone. */
export function withLocalTimes(text: string): string {
  return text.replace(
    /(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d)?(?:\.\d+)?(?:Z| UTC)/g,
    (_, date, minute, seconds = "") => dateTime(`${date}T${minute}${seconds}Z`, seconds !== ""),
  );
}

export function sentence(text: string): string {
  // names keep their case
  return withLocalTimes(text).replace(
    /^(the|one|job|no|a|deployment) /,
    (word) => word.charAt(0).toUpperCase() + word.slice(1),
  );
}

/** The REST API's placeholder for text that the user may not read. */
export const HIDDEN = "<hidden>";

export function explained(text: string): string {
  return text === HIDDEN ? "Your role does not allow you to read this." : withLocalTimes(text);
}
