import { hostname } from "node:os";
import { join } from "node:path";
import { type Clock, CreelError, type Logger, type Millis, messageOf } from "@creel/shared";
import { isWithin } from "@creel/shared/data-files";
import type { NodeDescription, Place } from "@creel/shared/gen/cluster/v1/objects.ts";
import { classifyMount } from "@creel/shared/mount-kinds";
import { type Access, allows, DATA_ROOT, placeText } from "@creel/shared/places";
import { isFolder } from "@creel/shared/volume-mounts";
import type { Engine } from "../dependencies.ts";
import { type CheckResult, DiskCheck } from "./check.ts";
import { hasContent } from "./content.ts";
import { checkWritable, type Disk, diskOf, isMounted } from "./disk.ts";
import { type PlaceRecord, PlaceRecords } from "./records.ts";

const MAX_WRITERS = 20;

export interface PlacesOptions {
  dataRoot: string;
  /** The disk of the data root when creeld started. */
  rootDisk: Disk;
  findVolume: Engine["findVolume"];
  /** Called when a place is found on its disk, at first or again. */
  onMount?(mountPoint: string): void;
  clock: Clock;
  logger: Logger;
}

/** A task that is about to start on a place. */
export interface PlaceUser {
  serviceId: string;
  hasStandby: boolean;
}

/**
 * Keeps tasks from using the wrong disk, such as the empty mount point of an unmounted one. A "place" is the data root, a
 * volume or a host directory. Its disk is recorded on first use and checked from then on. shared/src/data/places.ts defines
 * which access each condition allows.
 */
export class Places {
  readonly #options: PlacesOptions;
  readonly #records: PlaceRecords;
  readonly #checks = new Map<string, DiskCheck>();
  readonly #polls = new Map<DiskCheck, Promise<unknown>>();
  readonly #creations = new Map<string, Promise<PlaceRecord>>();
  readonly #latest = new Map<string, Place>();

  constructor(options: PlacesOptions) {
    this.#options = options;
    this.#records = new PlaceRecords(join(options.dataRoot, "places.json"), options.logger);
  }

  /** Throws `place_unavailable` unless the place allows the access. */
  async require(name: string, access: Access, user?: PlaceUser): Promise<void> {
    if (access !== "restore") await this.#refuseForgotten(name);
    let record = await this.#recordOf(name);
    if (record.disk) {
      const place = this.#observe(name, record, await this.#checkOf(record.disk).verify(record.path));
      if (!allows(place, access))
        throw new CreelError("place_unavailable", { message: placeText(place, hostname()) });
      const lacksSubvolume = place.condition === "ok" && !record.disk.subvolume;
      const disk = lacksSubvolume ? await diskOf(record.path) : undefined;
      if (disk?.subvolume) this.#records.set(name, { ...record, disk });
    }
    record = this.#records.get(name) ?? record;
    if (user && access === "write") record = this.#withWriter(record, user);
    if (record.disk || record.emptyAt) this.#records.set(name, record);
    await this.#records.save();
  }

  /** Accepts the place's current disk, as that of these services' data. */
  async accept(name: string, serviceIds: string[] = []): Promise<void> {
    const { path, disk, wasWritable } = await this.#newRecord(name);
    const stored = this.#records.get(name);
    const writers = { ...stored?.writers, ...Object.fromEntries(serviceIds.map((id) => [id, this.#now()])) };
    const record = { ...stored, path, disk, wasWritable, writers };
    this.#records.set(name, record);
    this.#latest.delete(name);
    if (disk) this.#observe(name, record, { condition: "ok" });
    await this.#records.save();
  }

  /**
   * Returns the recorded disk that should hold this path but is unmounted, unless a place there was since accepted without it.
   */
  absentDiskOf(path: string): Disk | undefined {
    const records = this.#records.entries().map(([, record]) => record);
    const disk = records.findLast(
      ({ disk }) => disk && disk.mountPoint !== "/" && isWithin(disk.mountPoint, path) && !isMounted(disk),
    )?.disk;
    const latest = disk && records.findLast((each) => isWithin(disk.mountPoint, each.path));
    return latest?.disk?.mountPoint === disk?.mountPoint ? disk : undefined;
  }

  /** Where a place's files are, unless they are on a network file system, which may hang. */
  async localPathOf(name: string): Promise<string | undefined> {
    return this.#records.get(name)?.disk?.isShared ? undefined : await this.#pathOf(name);
  }

  /** Whether a task has started on the place while it was empty, since the given time. */
  wasStartedEmpty(name: string, since: Millis): boolean {
    return (this.#records.get(name)?.emptyAt ?? 0) > since;
  }

  /** Checks all places. A slow disk keeps its last condition, and does not delay the checks of others. */
  async poll(): Promise<void> {
    const { dataRoot: path, rootDisk: disk, logger } = this.#options;
    const root: [string, PlaceRecord] = [DATA_ROOT, { path, disk, wasWritable: true, writers: {} }];
    const groups = Map.groupBy(
      [root, ...this.#records.entries()],
      ([, { disk }]) => disk && this.#checkOf(disk),
    );
    for (const [check, entries] of groups) {
      if (!check || this.#polls.has(check)) continue;
      const done = this.#pollDisk(check, entries)
        .catch((error: unknown) => logger.warn({ error: messageOf(error) }, "cannot check a disk"))
        .finally(() => this.#polls.delete(check));
      this.#polls.set(check, done);
    }
    await Promise.all(this.#polls.values());
  }

  /** The results of the last checks. `fullDisk` is that of the data root. */
  describe(): Pick<NodeDescription, "places" | "fullDisk"> {
    const root = this.#latest.get(DATA_ROOT);
    const places = [...this.#latest.values()]
      .map((place) => ({
        ...place,
        full: place.mountPoint === root?.mountPoint ? undefined : place.full,
        writers: this.#records.get(place.name)?.writers ?? {},
      }))
      .filter(
        ({ condition, full, writers }) => condition !== "ok" || full || Object.keys(writers).length > 0,
      );
    return { fullDisk: root?.full, places: places.length > 0 ? { places } : undefined };
  }

  async #pollDisk(check: DiskCheck, entries: [string, PlaceRecord][]): Promise<void> {
    const results = await check.poll(entries.map(([, { path }]) => path));
    for (const [i, [name, record]] of entries.entries()) {
      const isCurrent = name === DATA_ROOT || this.#records.get(name)?.disk === record.disk;
      if (isCurrent && results[i]) this.#observe(name, record, results[i]);
    }
    if (entries[0]?.[0] === DATA_ROOT) await this.#records.save();
    for (const [i, [name]] of entries.entries())
      if (name !== DATA_ROOT && results[i]?.condition !== "ok") await this.#currentRecord(name);
  }

  /** Without its record, an empty directory may be the mount point of the disk that has the data. */
  async #refuseForgotten(name: string): Promise<void> {
    const file = this.#records.get(name) ? undefined : this.#records.damagedFile();
    const path = file && (await this.#pathOf(name));
    if (!path || isWithin(this.#options.dataRoot, path) || hasContent(path)) return;
    throw new CreelError("place_unavailable", {
      message: `${path} on ${hostname()} is empty, and the node's record of its disks is unreadable (${file}): mount its disk, restore it with creel backup restore ${name}, or start empty: creel volume adopt ${name} ${hostname()}`,
    });
  }

  #observe(name: string, { disk, wasWritable, writers }: PlaceRecord, result: CheckResult): Place {
    const condition = result.condition === "read-only" && !wasWritable ? "ok" : result.condition;
    const before = this.#latest.get(name);
    const since = before?.condition === condition ? before.since : this.#now();
    const place = { name, condition, since, mountPoint: disk?.mountPoint ?? "", full: result.full, writers };
    this.#latest.set(name, place);
    if (before?.condition === condition) return place;
    if (condition === "ok") this.#options.onMount?.(place.mountPoint);
    else this.#options.logger.warn({}, placeText(place, hostname()));
    return place;
  }

  #checkOf(disk: Disk): DiskCheck {
    return this.#checks.getOrInsertComputed(
      JSON.stringify(disk),
      () => new DiskCheck(disk, this.#options.clock),
    );
  }

  /** Where a place's files are; undefined for a volume that the engine mounts from elsewhere, and only while it is used. */
  async #pathOf(name: string): Promise<string | undefined> {
    if (isFolder(name)) return name;
    const { dataRoot, findVolume } = this.#options;
    const { storage, place } = classifyMount({ type: "volume", source: name }, await findVolume(name));
    if (storage === "volume") return join(dataRoot, "volumes", name, "_data");
    return storage === "path" ? place : undefined;
  }

  /** Drops the recorded disk of a volume that is now elsewhere, or that the engine mounts itself. */
  async #currentRecord(name: string): Promise<PlaceRecord | undefined> {
    const stored = this.#records.get(name);
    if (!stored?.disk || stored.path === (await this.#pathOf(name))) return this.#records.get(name);
    this.#latest.delete(name);
    this.#records.set(name, { ...stored, disk: undefined });
    return this.#records.get(name);
  }

  async #recordOf(name: string): Promise<PlaceRecord> {
    const stored = await this.#currentRecord(name);
    if (stored?.disk) return stored;
    const create = (): Promise<PlaceRecord> =>
      this.#newRecord(name).finally(() => this.#creations.delete(name));
    const record = { ...stored, ...(await this.#creations.getOrInsertComputed(name, create)) };
    if (record.disk) record.disk = this.absentDiskOf(record.path) ?? record.disk;
    if (record.disk || stored) this.#records.set(name, record);
    return record;
  }

  async #newRecord(name: string): Promise<PlaceRecord> {
    const { dataRoot, rootDisk } = this.#options;
    const path = (await this.#pathOf(name)) ?? dataRoot;
    const disk = await diskOf(path);
    if (isWithin(dataRoot, path) && disk.mountPoint === rootDisk.mountPoint)
      return { path, disk: undefined, wasWritable: true, writers: {} };
    return { path, disk, wasWritable: (await checkWritable(path)) !== "read-only", writers: {} };
  }

  #withWriter(record: PlaceRecord, { serviceId, hasStandby }: PlaceUser): PlaceRecord {
    const { disk, path } = record;
    const isDataDisk = disk && (disk.uuid || disk.subvolume) && !disk.isShared;
    const others = Object.entries(record.writers).filter(([id]) => id !== serviceId);
    return {
      ...record,
      ...(isDataDisk && {
        writers: Object.fromEntries([...others, [serviceId, this.#now()]].slice(-MAX_WRITERS)),
      }),
      ...(hasStandby && !hasContent(path, "lost+found") && { emptyAt: this.#now() }),
    };
  }

  #now(): Millis {
    return Math.floor(this.#options.clock.now());
  }
}
