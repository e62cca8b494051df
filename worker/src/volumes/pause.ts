// Quiesces volumes by pausing the containers that write to them.

import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CreelError, elapsed, isCreelError, Semaphore, sleep } from "@creel/shared";
import { pathExists } from "@creel/shared/local-files";
import { withInternalPause } from "../engine/internal-pauses.ts";
import {
  permanentError,
  type StepContext,
  type VolumeEnvironment,
  withPeriodicCheck,
} from "./environment.ts";
import { type Place, usersOf } from "./volume.ts";

const MAX_QUEUED = 100;
const POLL_MS = 500;
/** The engine ends a pause this long after its limit, in case creeld hangs. */
const ENGINE_MARGIN_MS = 2_000;
const RESUME_RETRY_MS = 1_000;
const RESUME_ATTEMPTS = 600;

type Environment = Pick<VolumeEnvironment, "engine" | "dir" | "clock">;

/** Serializes pauses, because backups and standby copies share the journal of paused containers. */
const pauseLock = new Semaphore(1, MAX_QUEUED);

/** Runs `work` with all writers of these places paused, for at most `limitMs`. Throws if anything may have written meanwhile. */
export const whilePaused: typeof pauseFor = (context, places, limitMs, work, remedy) =>
  pauseLock.run(
    () => withInternalPause(() => pauseFor(context, places, limitMs, work, remedy)),
    context.signal,
  );

async function pauseFor(
  context: StepContext,
  places: Place[],
  limitMs: number,
  work: (context: StepContext, paused: boolean) => Promise<void>,
  remedy = "give the service a dump command, or raise --max-pause",
): Promise<{ paused: boolean; pausedFor: number }> {
  const { engine, clock } = context;
  const names = places.map(({ name }) => name).join(", ");
  const findWriters = async () => {
    const all = (await Promise.all(places.map((place) => usersOf(context, place, true)))).flat();
    return [...new Map(all.map((each) => [each.id, each])).values()];
  };
  const writers = await findWriters();
  const running = writers.filter(({ state }) => state?.status === "running").map(({ id }) => id);
  const before = new Map(
    writers.map(({ id, state }) => [
      id,
      `${running.includes(id) ? "paused" : state?.status} ${state?.startedNanos}`,
    ]),
  );
  const requireSameWriters = async () => {
    const now = await findWriters();
    const changed = now.find(
      ({ id, state }) =>
        state?.status !== "created" && before.get(id) !== `${state?.status} ${state?.startedNanos}`,
    );
    if (changed || running.some((id) => !now.some((each) => each.id === id)))
      throw new CreelError("conflict", {
        message: `a container of volume ${names} started or stopped during its backup`,
      });
  };
  const [startedAt, paused] = [elapsed(clock), running.length > 0];
  const check = () => {
    if (!paused || elapsed(clock) < startedAt + limitMs) return requireSameWriters();
    throw permanentError(
      `the last pass over volume ${names} took longer than the ${limitMs / 1000} s for which tasks may be paused: ${remedy}`,
    );
  };
  // first, so that the next creeld resumes them if this one dies
  if (paused) writeFileSync(journalOf(context), running.join("\n"));
  try {
    for (const id of running) await engine.containers.pauseFor({ id, limitMs: limitMs + ENGINE_MARGIN_MS });
    await withPeriodicCheck(context, POLL_MS, check, (inner) => work(inner, paused));
    await check();
  } finally {
    await resumePaused(context);
  }
  return { paused, pausedFor: paused ? elapsed(clock) - startedAt : 0 };
}

/** Resumes the containers in the journal, including those paused by a previous creeld. */
export async function resumePaused(environment: Environment): Promise<void> {
  const { engine, clock } = environment;
  const journal = journalOf(environment);
  if (!pathExists(journal)) return;
  for (const id of readFileSync(journal, "utf8").split("\n").filter(Boolean)) {
    for (let attempt = 1; ; attempt++) {
      try {
        const { state } = await engine.containers.inspect({ id });
        if (state?.status === "paused") await engine.containers.unpause({ id });
        break;
      } catch (error) {
        if (isCreelError(error, "no_such_container")) break;
        if (attempt === RESUME_ATTEMPTS) throw error;
        await sleep(clock, RESUME_RETRY_MS);
      }
    }
  }
  rmSync(journal, { force: true });
}

function journalOf({ dir }: Environment): string {
  return join(dir, "paused");
}
