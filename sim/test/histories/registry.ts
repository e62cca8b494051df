import { createHash } from "node:crypto";
import { CreelError } from "@creel/shared";
import { ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";

/** A registry that has every tag, except those of the image `absent`. */
export class Registry {
  isDown = false;
  /** By tag. */
  readonly #pushes = new Map<string, number>();

  /** Moves the tag to a new image. */
  push(tag: string): void {
    this.#pushes.set(tag, (this.#pushes.get(tag) ?? 0) + 1);
  }

  digestOf(tag: string): string {
    return `sha256:${createHash("sha256")
      .update(`${tag} ${this.#pushes.get(tag) ?? 0}`)
      .digest("hex")}`;
  }

  resolve(ref: string): ResolveReply {
    if (this.isDown) throw new CreelError("registry_unavailable", { message: "connection refused" });
    if (ref.startsWith("absent")) throw new CreelError("registry_not_found", { message: "manifest unknown" });
    const [tag = "", digest = this.digestOf(tag)] = ref.split("@");
    return ResolveReply.fromPartial({ digest, imageIds: [digest], createdNanos: `${Date.UTC(2025)}000000` });
  }
}
