import type { Dockerfile } from "@creel/builder";
import { toRange } from "../status.ts";
import type { SubrequestResult } from "./answer.ts";
import { table } from "./table.ts";

/** `docker build --call=targets`: the stages that can be built. */
export function targets({ stages, text }: Dockerfile): SubrequestResult {
  const found = stages.map((stage, i) => ({
    ...(stage.name !== "" && { name: stage.name }),
    ...(i === stages.length - 1 && { default: true }),
    ...(stage.description && { description: stage.description }),
    base: stage.from.image,
    ...(stage.from.platform !== "" && { platform: stage.from.platform }),
    location: { ranges: [toRange(stage.from.lines)] },
  }));
  const rows = found.map(({ name = "", default: isDefault, description = "" }) => [
    [name, ...(isDefault ? ["(default)"] : [])].filter((word) => word !== "").join(" "),
    description,
  ]);
  return {
    json: { targets: found, sources: [Buffer.from(text).toString("base64")] },
    text: table(["TARGET", "DESCRIPTION"], rows),
  };
}
