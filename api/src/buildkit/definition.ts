import { createHash } from "node:crypto";
import { CreelError, invalid } from "@creel/shared";
import {
  type Definition,
  Operation,
  type SourceOperation,
} from "@creel/shared/gen/moby/buildkit/v1/definition.ts";

const RESULT = "creel://result/";

/** The meaning of an LLB definition. Only the definitions that Docker's clients generate are supported. */
export type DefinitionTarget =
  | { kind: "empty" }
  /** A result of this server, by the id of its reference. */
  | { kind: "result"; id: string }
  | {
      kind: "http";
      url: string;
      /** Empty: derived from the URL. */
      fileName: string;
      checksum: string;
      /** Extracts an archive into the directory. */
      unpack: boolean;
      description: string;
    }
  | {
      kind: "git";
      url: string;
      ref: string;
      subdirectory: string;
      keepGitDir: boolean;
      checksum: string;
      submodules: boolean;
      description: string;
    };

/**
 * The definition of a result. Clients do not read it: they pass it on, as the input of a build that uses this one's
 * result (linked bake targets).
 */
export function definitionOf(reference: string): Definition {
  const source = Operation.encode(
    Operation.fromPartial({
      kind: { $case: "source", value: { identifier: RESULT + reference, attributes: {} } },
    }),
  ).finish();
  const end = Operation.encode(
    Operation.fromPartial({ inputs: [{ digest: digestOf(source), index: 0 }] }),
  ).finish();
  const metadata = { description: {}, capabilities: {} };
  return {
    operations: [Buffer.from(source), Buffer.from(end)],
    metadata: { [digestOf(source)]: metadata, [digestOf(end)]: metadata },
  };
}

/** Reads a definition from a client. Rejects those that only BuildKit's own solver can build. */
export function readDefinition(definition: Definition): DefinitionTarget {
  const operations = new Map<string, Operation>();
  let last: Operation | undefined;
  for (const bytes of definition.operations) {
    last = decode(bytes);
    operations.set(digestOf(bytes), last);
  }
  const digest = last?.inputs[0]?.digest ?? "";
  if (digest === "") return { kind: "empty" };
  const description = definition.metadata[digest]?.description["llb.customname"] ?? "";
  const { kind, inputs } = operations.get(digest) ?? {};
  if (kind?.$case === "source") return readSource(kind.value, description);
  const [action] = kind?.$case === "file" ? kind.value.actions : [];
  if (kind?.$case === "file" && kind.value.actions.length === 1 && action?.copy?.unpack) {
    // copies an archive, which is the operation's only input, into an empty directory
    const source = operations.get(inputs?.[0]?.digest ?? "")?.kind;
    const from = source?.$case === "source" ? readSource(source.value, description) : undefined;
    if (from?.kind === "http") return { ...from, unpack: true };
  }
  throw unsupported(kind?.$case ?? "an unknown operation");
}

function readSource({ identifier, attributes }: SourceOperation, description: string): DefinitionTarget {
  const attribute = (name: string) => attributes[name] ?? "";
  if (identifier.startsWith(RESULT)) return { kind: "result", id: identifier.slice(RESULT.length) };
  if (/^https?:\/\//.test(identifier)) {
    return {
      kind: "http",
      url: identifier,
      fileName: attribute("http.filename"),
      checksum: attribute("http.checksum"),
      unpack: false,
      description,
    };
  }
  if (identifier.startsWith("git://")) {
    const [remote = "", fragment = ""] = identifier.split("#");
    const [ref = "", subdirectory = ""] = fragment.split(":");
    return {
      kind: "git",
      url: attribute("git.fullurl") || remote,
      ref,
      subdirectory,
      keepGitDir: attribute("git.keepgitdir") === "true",
      checksum: attribute("git.checksum"),
      submodules: attribute("git.skipsubmodules") !== "true",
      description,
    };
  }
  throw unsupported(`the source ${identifier}`);
}

function decode(bytes: Uint8Array): Operation {
  try {
    return Operation.decode(bytes);
  } catch (error) {
    throw invalid("the definition is not valid LLB", error);
  }
}

function digestOf(bytes: Uint8Array): string {
  return `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
}

function unsupported(what: string): CreelError {
  return new CreelError("unsupported", {
    message: `this build is described in BuildKit's LLB, with ${what}: Creel builds from Dockerfiles. Create a builder with docker buildx create to run it`,
  });
}
