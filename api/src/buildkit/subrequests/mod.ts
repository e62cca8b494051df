import type { BuildRequest, Dockerfile } from "@creel/builder";
import { unsupportedRequest } from "../errors.ts";
import type { SubrequestResult } from "./answer.ts";
import { lint } from "./lint.ts";
import { outline } from "./outline.ts";
import { table } from "./table.ts";
import { targets } from "./targets.ts";

const VERSION = "1.0.0";

const question = (
  name: string,
  description: string,
  options: { name: string; description: string }[] = [],
) => ({
  name: `frontend.${name}`,
  version: VERSION,
  type: "rpc",
  description,
  opts: options,
  inputs: null,
  metadata: [{ name: "result.json" }, { name: "result.txt" }],
  refs: null,
});

const QUESTIONS = [
  question("outline", "List all parameters current build target supports", [
    { name: "target", description: "Target build stage" },
  ]),
  question("targets", "List all targets current build supports"),
  question("lint", "Lint a Dockerfile"),
  question("subrequests.describe", "List available subrequest types"),
];

/**
 * Handles `docker build --check` and `--call`, which return metadata instead of building. `inspect` reads the
 * Dockerfile.
 */
export async function answerRequest(
  name: string,
  request: BuildRequest,
  inspect: () => Promise<Dockerfile>,
): Promise<Record<string, Buffer>> {
  const { json, text, status } = await answer(name, request, inspect);
  return {
    "result.json": Buffer.from(JSON.stringify(json, undefined, 2)),
    "result.txt": Buffer.from(text),
    ...(status !== undefined && { "result.statuscode": Buffer.from(String(status)) }),
    version: Buffer.from(VERSION),
  };
}

async function answer(
  name: string,
  request: BuildRequest,
  inspect: () => Promise<Dockerfile>,
): Promise<SubrequestResult> {
  switch (name) {
    case "frontend.outline":
      return outline(await inspect(), request);
    case "frontend.targets":
      return targets(await inspect());
    case "frontend.lint":
      return lint(inspect);
    case "frontend.subrequests.describe": {
      const rows = QUESTIONS.map((each) => [
        each.name.replace(/^frontend\./, ""),
        each.version,
        each.description,
      ]);
      return { json: QUESTIONS, text: table(["NAME", "VERSION", "DESCRIPTION"], rows) };
    }
    default:
      throw unsupportedRequest(name);
  }
}
