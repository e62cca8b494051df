import type { ContextSource } from "@creel/builder";
import { type CreelError, invalid } from "@creel/shared";
import { type Options, withPrefix } from "./values.ts";

const CONTEXT = "context:";
/**
 * The option prefix for the session that serves a directory. Bake serves a directory only once for several
 * targets.
 */
const SESSION = "local-sessionid:";
/** URLs of archives that the client uploads on its session. */
const UPLOAD = "http://buildkit-session/";

/** Results and remote files that the client passes to the frontend, by name. */
export type Inputs = ReadonlyMap<string, ContextSource>;

/** Locates the build context and the Dockerfile. `dockerfile` is undefined if it is in the context. */
export function mainContext(
  options: Options,
  inputs: Inputs,
): { context: ContextSource; dockerfile: ContextSource | undefined } {
  const session = sessions(options);
  const name = options.get("contextkey") ?? "context";
  const url = options.get(name) ?? "";
  const context = url === "" ? (inputs.get("context") ?? session(name)) : remote(url);
  const ownDockerfile = options.get("dockerfilekey");
  if (ownDockerfile !== undefined) return { context, dockerfile: session(ownDockerfile) };
  if (url !== "") return { context, dockerfile: undefined };
  return { context, dockerfile: inputs.get("dockerfile") ?? session("dockerfile") };
}

/** The contexts of `--build-context` and of linked bake targets. */
export function namedContexts(options: Options, inputs: Inputs): Map<string, ContextSource> {
  const found = new Map<string, ContextSource>();
  const session = sessions(options);
  for (const [option, value] of options) {
    if (!option.startsWith(CONTEXT)) continue;
    // a build has one platform, which the name may repeat: NAME::linux/amd64
    const [name = ""] = option.slice(CONTEXT.length).split("::");
    found.set(name, namedContext(name, value, inputs, session));
  }
  return found;
}

/** The additional contexts of `POST /build`. */
export function remoteContexts(given: Record<string, string>): Map<string, ContextSource> {
  const session = sessions(new Map());
  return new Map(
    Object.entries(given).map(([name, value]) => [name, namedContext(name, value, new Map(), session)]),
  );
}

function namedContext(
  name: string,
  value: string,
  inputs: Inputs,
  session: (name: string) => ContextSource,
): ContextSource {
  const [, scheme = "", rest = ""] = /^([^:]+):(.*)$/s.exec(value) ?? [];
  switch (scheme) {
    case "docker-image": {
      const reference = rest.replace(/^\/\//, "");
      return reference === "scratch" ? { kind: "empty" } : { kind: "image", reference };
    }
    case "local":
      return session(rest);
    case "input": {
      const input = inputs.get(rest);
      if (input) return input;
      throw invalidContext(name, `the client did not send its input ${rest}`);
    }
    case "http":
    case "https":
    case "git":
    case "ssh":
      return { kind: "url", url: value };
    case "oci-layout":
      throw invalidContext(name, "OCI layouts cannot be used; load the image, then use docker-image://NAME");
    default:
      // git's scp-like syntax, user@host:path
      if (scheme.includes("@")) return { kind: "url", url: value };
      throw invalidContext(name, `${value} is not a directory, an image or a URL`);
  }
}

function remote(url: string): ContextSource {
  return url.startsWith(UPLOAD) ? { kind: "upload", id: url.slice(UPLOAD.length) } : { kind: "url", url };
}

/**
 * Returns a function that maps a client directory to its source, with its own session if the client specifies
 * one.
 */
function sessions(options: Options): (name: string) => ContextSource {
  return (name) => {
    const session = options.get(SESSION + name);
    return { kind: "session", name, ...(session && { session }) };
  };
}

/** The sessions, other than the build's own, that serve its directories. */
export function sharedSessions(options: Options): string[] {
  return [...new Set(Object.values(withPrefix(options, SESSION)))];
}

function invalidContext(name: string, reason: string): CreelError {
  return invalid(`invalid build context ${name}: ${reason}`);
}
