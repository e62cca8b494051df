import type { Build, BuildEvent, Builder, BuildRequest, StepStatus } from "@creel/builder";

/** A builder that records requests; `solve` decides what happens in a build. */
export function fakeBuilder(
  solve: (request: BuildRequest, emit: (event: BuildEvent) => void, signal: AbortSignal) => Promise<void>,
) {
  const builds: { request?: BuildRequest; names?: string[]; ended: boolean }[] = [];
  const builder: Builder = {
    async begin(listener, signal) {
      const record: (typeof builds)[number] = { ended: false };
      builds.push(record);
      return {
        async solve(request) {
          record.request = request;
          await solve(request, listener, signal);
          return { layers: "", config: {} };
        },
        async exportImage(_result, names) {
          record.names = names;
          return `sha256:${"ab".repeat(32)}`;
        },
        exportFiles: async () => {},
        waitUntilDeleted: async () => {},
        end() {
          record.ended = true;
        },
      } as Partial<Build> as Build;
    },
  };
  return { builder, builds };
}

/** An event of an instruction; its digest is its number. */
export function step(
  number: number,
  text: string,
  state: Partial<StepStatus> & { image?: string } = {},
  total = 3,
): BuildEvent {
  const { image, ...status } = state;
  return {
    type: "step",
    step: {
      digest: `sha256:${number}`,
      name: `[${number}/${total}] ${text}`,
      inputs: [],
      started: 1,
      ...status,
      instruction: { number, total, text, ...(image !== undefined && { image }) },
    },
  };
}

/** An event with what an instruction wrote. */
export function output(number: number, data: string | Buffer, stream = 1): BuildEvent {
  return { type: "output", step: `sha256:${number}`, stream, data: Buffer.from(data), time: 2 };
}
