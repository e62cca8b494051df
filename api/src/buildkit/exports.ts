import type { BuildResult } from "@creel/builder";
import { CreelError } from "@creel/shared";
import type { Exporter, SolveRequest } from "@creel/shared/gen/moby/buildkit/v1/control.ts";
import { fullName } from "@creel/shared/image-reference";
import type { Job } from "./job.ts";
import { OTHER_BUILDER } from "./other-builder.ts";

/** An output of a build, `docker build --output`. */
export interface Output {
  type: "moby" | "local" | "tar";
  /** The client's id of it. */
  id: string;
  /** Names for the image. */
  names: string[];
}

/** Reads a build's outputs, before it begins. */
export function readOutputs(request: SolveRequest): Output[] {
  const { exporters, exporterDeprecated: type, exporterAttributesDeprecated: attributes } = request;
  const given = exporters.length > 0 || type === "" ? exporters : [{ type, attributes }];
  return given.map(({ type, attributes }, i) => ({
    type: readType(type, attributes),
    id: String(i),
    names: (attributes.name ?? "").split(",").filter((name) => name !== ""),
  }));
}

function readType(type: string, attributes: Exporter["attributes"]): Output["type"] {
  if (type !== "moby" && type !== "local" && type !== "tar") {
    throw new CreelError("unsupported", {
      message: `exporter "${type}" could not be found: there are moby (the node's images), local and tar. For others, ${OTHER_BUILDER}`,
    });
  }
  if (attributes["platform-split"] === "true") {
    throw new CreelError("unsupported", {
      message: "platform-split=true is not supported: an image has one platform",
    });
  }
  return type;
}

/** Exports a result to all outputs concurrently. Returns the image metadata for the client. */
export async function exportResult(
  job: Job,
  result: BuildResult,
  outputs: Output[],
): Promise<Record<string, string>> {
  const replies = await Promise.all(
    outputs.map((output) =>
      output.type === "moby"
        ? exportImage(job, result, output)
        : exportFiles(job, result, output, output.type),
    ),
  );
  return Object.assign({}, ...replies);
}

async function exportImage(
  job: Job,
  result: BuildResult,
  { names }: Output,
): Promise<Record<string, string>> {
  const build = await job.build();
  const fullNames = names.map(fullName);
  const id = await job.step("exporting to image", async (step) => {
    step.part("exporting layers", { current: 0, total: 0, completed: false });
    const id = await build.exportImage(result, names);
    step.part("exporting layers");
    step.part(`writing image ${id}`);
    for (const name of fullNames) step.part(`naming to ${name}`);
    return id;
  });
  return {
    "containerimage.digest": id,
    "containerimage.config.digest": id,
    ...(names.length > 0 && { "image.name": fullNames.join(",") }),
  };
}

async function exportFiles(
  job: Job,
  result: BuildResult,
  { id }: Output,
  format: "local" | "tar",
): Promise<Record<string, string>> {
  const build = await job.build();
  const [name, part] =
    format === "local"
      ? ["exporting to client directory", "copying files"]
      : ["exporting to client tarball", "sending tarball"];
  await job.step(name, async (step) => {
    let sent = 0;
    step.part(part, { current: 0, total: 0, completed: false });
    await build.exportFiles(result, { format, session: job.session, exporter: id }, (bytes) => {
      sent = bytes;
      step.part(part, { current: sent, total: 0, completed: false });
    });
    step.part(part, { current: sent, total: 0 });
  });
  return {};
}
