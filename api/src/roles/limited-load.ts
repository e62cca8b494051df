import { type Progress, ProgressLine } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineBackend } from "../backend/backend.ts";

/** Loads an archive, and applies its tags only after `take` has allowed all of them. */
export async function* limitedLoad(
  images: EngineBackend["images"],
  take: (name: string) => Promise<void>,
  ...call: Parameters<EngineBackend["images"]["load"]>
): AsyncGenerator<Progress> {
  for await (const event of images.loadUnnamed(...call)) {
    if (event.kind?.$case === "done") {
      const { ids, refs } = event.kind.value;
      // ignores digest references, which only a registry can vouch for
      const loaded = ids
        .map((id, i) => ({ id, name: refs[i] ?? "" }))
        .filter(({ name }) => !name.includes("@"));
      for (const { name } of loaded) if (name !== "") await take(name);
      for (const { id, name } of loaded) {
        if (name !== "") await images.tag({ source: id, target: name });
        const stream = name === "" ? `Loaded image ID: ${id}\n` : `Loaded image: ${name}\n`;
        yield { kind: { $case: "line", value: ProgressLine.fromPartial({ stream }) } };
      }
    }
    yield event;
  }
}
