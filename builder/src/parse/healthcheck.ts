/**
 * A health check in the format of an image configuration. Durations are in nanoseconds; absent ones use the
 * engine's defaults.
 */
export interface Healthcheck {
  /** `NONE`, or `CMD` or `CMD-SHELL` followed by the command. */
  Test: string[];
  Interval?: number;
  Timeout?: number;
  StartPeriod?: number;
  StartInterval?: number;
  Retries?: number;
}
