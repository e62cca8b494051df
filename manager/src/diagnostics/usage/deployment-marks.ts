// The cluster's state has only the last deployments of each stack. Each manager keeps the marks of earlier ones in a file of its own.
import { join } from "node:path";
import { type Logger, messageOf } from "@creel/shared";
import type { DeploymentMark } from "@creel/shared/api/usage";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { ALL_TASKS, HISTORY_MINUTES, MACHINE } from "@creel/shared/usage-series";
import { type ChangeSet, changesOf, type StoreView } from "../../state/store/mod.ts";

const MAX_KEPT = 2_000;
const MAX_RETURNED = 500;

/** `services` are ids, so that a later service of the same name has none of these marks. */
type Mark = DeploymentMark & { services: string[] };

interface Files {
  /** Undefined if the file does not exist. */
  read(path: string): Promise<string | undefined>;
  write(path: string, text: string): Promise<void>;
}

/** The deployments of the last week. Errors of the file are logged, and only cost marks. */
export class DeploymentMarks {
  readonly #files: Files;
  readonly #path: string;
  readonly #logger: Logger;
  readonly #loaded: Promise<void>;
  #kept: Mark[] = [];
  #saved: Promise<void>;
  #isUnsaved = false;

  constructor(files: Files, dataDir: string, logger: Logger) {
    this.#files = files;
    this.#path = join(dataDir, "deployment-marks.json");
    this.#logger = logger;
    this.#loaded = this.#load().catch((error) => this.#warn("read", error));
    this.#saved = this.#loaded;
  }

  /** Keeps the marks of the deployments that the state has dropped. */
  changed(changes: ChangeSet, view: StoreView): void {
    const dropped = changesOf(DEPLOYMENTS, changes).flatMap(({ before, after }) =>
      after ? [] : marksOf(view, before),
    );
    if (dropped.length === 0) return;
    const since = changes.time / 1000 - HISTORY_MINUTES * 60;
    this.#kept = latest([...this.#kept, ...dropped], since, MAX_KEPT);
    this.#isUnsaved = true;
    this.#saved = this.#saved.then(() => this.#save()).catch((error) => this.#warn("save", error));
  }

  /** The marks of the history's `series`, from `since` (in seconds) on. */
  async list(view: StoreView, series: string[], since: number): Promise<DeploymentMark[]> {
    const current = view.list(DEPLOYMENTS).flatMap((each) => marksOf(view, each));
    const wanted = new Set(series);
    const isAll = wanted.has(ALL_TASKS) || wanted.has(MACHINE);
    await this.#loaded;
    const marks = [...this.#kept, ...current].filter(
      ({ services }) => isAll || services.some((id) => wanted.has(id)),
    );
    return latest(marks, since, MAX_RETURNED).map(({ services: _, ...mark }) => mark);
  }

  async #load(): Promise<void> {
    const stored: unknown[] = JSON.parse((await this.#files.read(this.#path)) ?? "[]");
    this.#kept = latest([...stored.filter(isMark), ...this.#kept], 0, MAX_KEPT);
  }

  async #save(): Promise<void> {
    if (!this.#isUnsaved) return;
    this.#isUnsaved = false;
    await this.#files.write(this.#path, JSON.stringify(this.#kept));
  }

  #warn(verb: "read" | "save", error: unknown): void {
    this.#logger.warn({ error: messageOf(error) }, `cannot ${verb} the marks of earlier deployments`);
  }
}

/** None if the deployment has not started, or none of the services that it changed exists. */
function marksOf(view: StoreView, { stack, number, state, startedAt, endedAt, steps }: Deployment): Mark[] {
  const services = steps
    .flatMap(({ service, changes }) => (changes && view.serviceByName(service)) || [])
    .filter(({ meta }) => endedAt === 0 || (meta?.createdAt ?? 0) <= endedAt)
    .map(({ id }) => id);
  if (startedAt === 0 || services.length === 0) return [];
  const Time = Math.floor(startedAt / 1000);
  return [{ Stack: stack, Number: number, Time, Failed: state === "failed", services }];
}

/** Oldest first, and without the duplicates that a replay of the log causes. */
function latest(marks: Mark[], since: number, count: number): Mark[] {
  const unique = new Map(marks.map((mark) => [`${mark.Stack} ${mark.Number} ${mark.Time}`, mark]));
  const recent = [...unique.values()].filter(({ Time }) => Time >= since);
  return recent.sort((a, b) => a.Time - b.Time || a.Number - b.Number).slice(-count);
}

function isMark(value: unknown): value is Mark {
  const { Stack, Number: number, Time, services } = Object(value) as Partial<Mark>;
  return typeof Stack === "string" && [number, Time].every(Number.isFinite) && Array.isArray(services);
}
