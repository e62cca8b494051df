// An upload supersedes the earlier ones of its directory. After a disk snapshot has rewound the directory, that would destroy WAL.
import type { Millis } from "@creel/shared";
import type { LogPiece } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Repository } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "../environment.ts";
import { listWalRanges } from "../wal-ranges.ts";
import type { WalDirectory } from "./wal-directory.ts";

/** A snapshot that includes memory restarts no process, and shows only as a jump of the wall clock. */
const TRUSTED_MS = 120_000;

/** Compares a receiver's directory with its own uploads. Its state is saved before each, so a power cut never sets it back. */
export class RewindCheck {
  /** An upload that is ahead of the directory. */
  supersededBy: LogPiece | undefined;
  readonly #folder: WalDirectory;
  #checkedAt: Millis;

  /** `checkedAt`: when the directory was created, if this process did that. */
  constructor(folder: WalDirectory, checkedAt: Millis = 0) {
    this.#folder = folder;
    this.#checkedAt = checkedAt;
  }

  /** Whether the directory may upload. Throws if the repository cannot be read. */
  async passes(context: StepContext, repository: Repository): Promise<boolean> {
    const { id, piece, uploadLimit } = this.#folder.state;
    const now = context.clock.now();
    if (!this.supersededBy && Math.abs(now - this.#checkedAt) > TRUSTED_MS) {
      const ranges = await listWalRanges(context, repository, `chain=${piece.chainId}`);
      this.supersededBy = ranges.findLast(({ folderId, to }) => folderId === id && to > uploadLimit);
    }
    this.#checkedAt = now;
    return !this.supersededBy;
  }
}
