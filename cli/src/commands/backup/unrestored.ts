import type { Context } from "../../context.ts";
import { wholeSeconds } from "../../output/format.ts";

/** How long after a cluster recovery `restore --lost` is treated as part of it. */
const RECOVERY_MS = 24 * 3_600_000;

/**
 * During a recovery, warns about backed-up volumes that no service uses. Returns whether any is newer than the recovered state.
 */
export async function reportUnrestored({ client, warn }: Context, used: string[]): Promise<boolean> {
  const { RecoveredAt, Repository } = await client.call("GET /creel/backups");
  if (!Repository || !RecoveredAt || client.clock.now() - Date.parse(RecoveredAt) > RECOVERY_MS) return false;
  const present = (await client.call("GET /creel/volumes")).filter(({ State }) => State === "present");
  const known = new Set([...used, ...present.map(({ Name }) => Name)]);
  const unused = (await client.call("GET /creel/backups/snapshots")).filter(
    ({ Volume, Own }) => Own && Volume !== "" && !known.has(Volume),
  );
  for (const { Volume, Time, Span, AfterState } of new Map(
    unused.map((each) => [each.Volume, each]),
  ).values()) {
    const cause = AfterState
      ? `It is newer than the recovered state: run creel backup restore ${Volume}, and then deploy your current compose file`
      : "No service uses it";
    warn(`Not restored: ${Volume}, backed up until ${wholeSeconds(Span?.Until ?? Time)}. ${cause}.`);
  }
  return unused.some(({ AfterState }) => AfterState);
}
