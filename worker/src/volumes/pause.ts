// Keeps a volume still by pausing the containers that write to it.
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CreelError, isCreelError, sleep } from "@creel/shared";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { failure, type StepContext, type VolumeEnvironment, watched } from "./environment.ts";
import { usersOf } from "./volume.ts";

const LOOK_MS = 500;
const RESUME_RETRY_MS = 1_000;
const RESUME_ATTEMPTS = 600;

type Environment = Pick<VolumeEnvironment, "engine" | "dir" | "clock">;

/** The time in which nothing writes to a volume. */
export interface Stillness {
  /** Whether containers were paused for it. */
  paused: boolean;
  /** Throws if something may have written since it began. */
  confirm(): Promise<void>;
}

/** Runs `work` while the volume's writers are paused, for at most `limitMs`. */
export async function whileStill<T>(
  context: StepContext,
  volume: Volume,
  limitMs: number,
  work: (context: StepContext, stillness: Stillness) => Promise<T>,
): Promise<T> {
  const { engine, clock } = context;
  const writers = await usersOf(context, volume, true);
  const running = writers.filter(({ state }) => state?.status === "running").map(({ id }) => id);
  const before = new Map(
    writers.map(({ id, state }) => [
      id,
      `${running.includes(id) ? "paused" : state?.status} ${state?.startedNanos}`,
    ]),
  );
  const confirm = async () => {
    const now = await usersOf(context, volume, true);
    const changed = now.find(
      ({ id, state }) =>
        state?.status !== "created" && before.get(id) !== `${state?.status} ${state?.startedNanos}`,
    );
    if (changed || running.some((id) => !now.some((each) => each.id === id)))
      throw new CreelError("conflict", {
        message: `a container of volume ${volume.name} started or stopped during its backup`,
      });
  };
  const end = clock.now() + limitMs;
  const check = () => {
    if (running.length === 0 || clock.now() < end) return confirm();
    throw failure(
      `the last pass over volume ${volume.name} took longer than the ${limitMs / 1000} s for which tasks may be paused: give the service a dump command, or raise --max-pause`,
    );
  };
  // first, so that the next creeld resumes them if this one dies
  if (running.length > 0) writeFileSync(journalOf(context), running.join("\n"));
  try {
    for (const id of running) await engine.containers.pause({ id });
    return await watched(context, LOOK_MS, check, (inner) =>
      work(inner, { paused: running.length > 0, confirm }),
    );
  } finally {
    await resumePaused(context);
  }
}

/** Resumes the containers that a backup has paused, also one of an earlier creeld. */
export async function resumePaused(environment: Environment): Promise<void> {
  const { engine, clock } = environment;
  const journal = journalOf(environment);
  if (!existsSync(journal)) return;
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
