import { CreelError, messageOf } from "@creel/shared";
import { callPlugin } from "@creel/shared/plugins";
import type { EngineBackend } from "../backend/backend.ts";
import type { Call, Guard } from "./access.ts";

const TIMEOUT_MS = 10_000;
/** Larger response bodies are not sent to plugins. A request's body is always sent. */
const MAX_RESPONSE_BODY = 1 << 20;
const CREDENTIALS = /^(authorization|x-registry-auth|x-registry-config|x-unlock-key)$/;

/**
 * Submits each call and its response to Docker's authorization plugins, in the order of `plugins`. Anything
 * but an explicit allow denies it.
 */
export function authorizationGuard(engine: EngineBackend, plugins: () => readonly string[]): Guard {
  /** The calls that were allowed, and whose response the plugins have not seen yet. */
  const open = new WeakSet<Call>();
  async function ask(method: "AuthZReq" | "AuthZRes", body: object): Promise<void> {
    for (const name of plugins()) {
      const call = {
        name,
        kind: "authz",
        method: `AuthZPlugin.${method}`,
        body,
        timeoutMs: TIMEOUT_MS,
      } as const;
      const answer = (await callPlugin(engine.plugins, call).catch((error: unknown) => {
        throw new CreelError(
          "authorization_denied",
          { plugin: name, message: messageOf(error) },
          { cause: error },
        );
      })) as { Allow?: unknown; Msg?: unknown } | null;
      if (answer?.Allow !== true)
        throw new CreelError("authorization_denied", {
          plugin: name,
          message: `${answer?.Msg || "no reason given"}`,
        });
    }
  }
  return {
    async request(call) {
      // plugins have already seen a plan's requests in its body, and a plan changes nothing
      if (plugins().length === 0 || call.planned) return;
      await ask("AuthZReq", requestOf(call));
      open.add(call);
    },
    async response(call, body, status) {
      if (!open.delete(call)) return body;
      const json = Buffer.from(JSON.stringify(body));
      await ask("AuthZRes", {
        ...requestOf(call),
        ResponseStatusCode: status,
        ResponseHeaders: { "Content-Type": "application/json" },
        ResponseBody: json.length <= MAX_RESPONSE_BODY ? json.toString("base64") : undefined,
      });
      return body;
    },
    finished(call, status) {
      // an empty response, error or stream has already been sent; plugins that track objects are still
      // notified
      if (open.delete(call))
        ask("AuthZRes", { ...requestOf(call), ResponseStatusCode: status }).catch(() => {});
    },
  };
}

function requestOf({ caller, route, url, headers, body }: Call): object {
  // A body that a route parses as JSON is sent to plugins as JSON, regardless of the client's content type.
  const hasBody = body !== undefined && route.key !== "POST /auth";
  const shown = Object.entries({ ...headers, ...(hasBody && { "content-type": "application/json" }) })
    .filter(([name]) => !CREDENTIALS.test(name))
    .map(([name, value]) => [name.replace(/\b[a-z]/g, (letter) => letter.toUpperCase()), `${value}`]);
  const certificate = caller.certificate?.();
  return {
    ...(certificate !== undefined && {
      User: caller.name,
      UserAuthNMethod: "TLS",
      RequestPeerCertificates: [Buffer.from(certificate).toString("base64")],
    }),
    ...(caller.via === "dashboard" && { User: caller.name, UserAuthNMethod: "passkey" }),
    RequestMethod: route.method,
    RequestUri: url,
    RequestHeaders: Object.fromEntries(shown),
    RequestBody: hasBody ? Buffer.from(JSON.stringify(body)).toString("base64") : undefined,
  };
}
