// With `image: app:COMMIT` beside `build`, each deployment leaves a tag. Only the tags recorded here are ever removed.

import { readFile } from "node:fs/promises";
import { type Logger, messageOf, Semaphore, unless } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import type { ImageHistories } from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { digestOf, fullName, repositoryOf, withoutDigest } from "@creel/shared/image-reference";
import type { EngineClient } from "../engine/client.ts";

/** A tag that was never deployed may be about to be, so it is removed only once its repository has this many newer tags. */
const MAX_UNDEPLOYED = 10;
const MAX_RECORDS = 5_000;

interface StackTag {
  /** Its full name. */
  tag: string;
  stack: string;
  imageId: string;
  wasDeployed: boolean;
}

/** The tags that `creel up` has created on this node, the oldest first. */
export class StackTags {
  readonly #images: EngineClient["images"];
  readonly #path: string;
  readonly #logger: Logger;
  readonly #semaphore = new Semaphore(1);

  constructor({ images }: EngineClient, path: string, logger: Logger) {
    this.#images = images;
    this.#path = path;
    this.#logger = logger;
  }

  /** Records an existing tag. */
  async add(ref: string, stack: string): Promise<void> {
    const { id } = await this.#images.inspect({ ref });
    const record = { tag: fullName(ref), stack, imageId: id, wasDeployed: false };
    await this.#change(async (records) => [...records.filter(({ tag }) => tag !== record.tag), record]);
  }

  /** Whether a tag is recorded, and still means the recorded image, which has this digest. */
  async has(ref: string, digest: string): Promise<boolean> {
    const record = (await this.#read()).find(({ tag }) => tag === fullName(ref));
    const image = record && (await this.#images.inspect({ ref }).catch(unless("no_such_image")));
    if (!image || image.id !== record.imageId) return false;
    const isPushed = image.repoDigests.some((name) => digestOf(name) === digest);
    return isPushed || (await this.#images.getManifest({ ref })).digest === digest;
  }

  /** Stops tracking a tag because a user has set it, so it is never removed. */
  forget(ref: string): Promise<void> {
    return this.#change(async (records) => records.filter(({ tag }) => tag !== fullName(ref)));
  }

  /** Removes tags that no deployment history or service uses. Retains each repository's newest, and those of removed stacks. */
  removeOld({ histories, inUse }: ImageHistories): Promise<void> {
    const needed = [...inUse, ...histories.flatMap(({ images }) => images)];
    const neededTags = new Set(needed.map((ref) => fullName(withoutDigest(ref))));
    const stacks = new Set(histories.map(({ stack }) => stack));
    return this.#change(async (records) => {
      const gone = new Set<StackTag>();
      for (const series of Map.groupBy(records, ({ tag }) => repositoryOf(tag)).values())
        for (const [newer, record] of series.toReversed().entries()) {
          const isOld = stacks.has(record.stack) && newer >= (record.wasDeployed ? 1 : MAX_UNDEPLOYED);
          if (neededTags.has(record.tag)) record.wasDeployed = true;
          else if (isOld && (await this.#remove(record, needed))) gone.add(record);
        }
      return records.filter((record) => !gone.has(record));
    });
  }

  /** Returns false if the removal should be retried later. */
  async #remove({ tag: ref, imageId }: StackTag, needed: string[]): Promise<boolean> {
    try {
      const image = await this.#images.inspect({ ref }).catch(unless("no_such_image"));
      if (image?.id !== imageId) return true;
      const { digest } = await this.#images.getManifest({ ref });
      const isUsed =
        image.containers > 0 || needed.some((each) => each === imageId || digestOf(each) === digest);
      const isLastTag = image.repoTags.filter((tag) => repositoryOf(tag) === repositoryOf(ref)).length === 1;
      if (isUsed && isLastTag) return false;
      await this.#images.remove({ ref, force: false, noPrune: true });
      return true;
    } catch (error) {
      this.#logger.debug(
        { image: ref, error: messageOf(error) },
        "the tag of an old deployment stays for now",
      );
      return false;
    }
  }

  async #read(): Promise<StackTag[]> {
    return await readFile(this.#path, "utf8")
      .then((text) => JSON.parse(text) as StackTag[])
      // without the file, old tags stay until a prune
      .catch(() => []);
  }

  #change(change: (records: StackTag[]) => Promise<StackTag[]>): Promise<void> {
    return this.#semaphore.run(async () => {
      const records = await this.#read();
      const before = JSON.stringify(records);
      const after = JSON.stringify((await change(records)).slice(-MAX_RECORDS));
      if (after === before) return;
      await writeDurably(this.#path, after);
    });
  }
}
