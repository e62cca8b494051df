import type { Clock, CreelError } from "@creel/shared";
import type { DeployResponse } from "@creel/shared/api/stacks";
import type { AuditEntry } from "@creel/shared/api/users";
import { commitText } from "@creel/shared/commit";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withoutDigest } from "@creel/shared/image-reference";
import { taskName } from "@creel/shared/task-template";
import type { AuditBackend, AuditTopic, ClusterBackend, ClusterView } from "../backend/backend.ts";
import type { Call, Guard, ObjectKind, RestRoute } from "./access.ts";

interface AuditDependencies {
  audit: AuditBackend;
  cluster: ClusterBackend;
  clock: Clock;
  hostname(): string;
}

const MAX_TEXT = 200;
/** The length limit for the details of deployments and grants. */
const MAX_DETAIL = 1_000;
const DEPLOYS = /^POST \/creel\/stacks\/:name\/(deploy|rollback)$/;
const NODE_KINDS: ObjectKind[] = ["build", "container", "exec", "image"];
/** Reads that are audited because they reveal secrets. */
const RECORDED_READS = /^GET \/(creel\/backup|swarm\/unlockkey|debug\/heap)$/;
/** Follow-up calls of operations that already have an entry. */
const NOT_RECORDED = /^POST \/(session|exec\/.*|containers\/:id\/(wait|resize)|creel\/services\/:id\/wake)$/;
/** Action names for routes whose path differs from the `creel` command. */
const ACTIONS: Record<string, string> = {
  "POST /build": "build",
  "POST /grpc": "build",
  "POST /images/create": "image pull",
  "POST /creel/tasks/:id/connect": "task enter",
  "POST /creel/volumes/:name/connect": "volume cp",
  "POST /creel/routes/records": "route dns publish",
  "DELETE /creel/routes/records/:name": "route dns unpublish",
  "POST /creel/dashboard": "dashboard publish",
  "DELETE /creel/dashboard": "dashboard unpublish",
  "POST /creel/dashboard/logins": "dashboard invite",
  "DELETE /creel/dashboard/logins/:id": "dashboard revoke",
  "POST /creel/users": "user add",
  "POST /creel/users/:name/grants": "user grant",
  "PUT /containers/:id/archive": "container cp",
};

type Subject = Pick<AuditEntry, "Object" | "Detail">;

/**
 * Writes an audit entry for each call that changes state or is denied. Only names are recorded from the
 * request.
 */
export function auditGuard({ audit, cluster, clock, hostname }: AuditDependencies): Guard {
  const subjects = new WeakMap<Call, Subject>();
  const isRecorded = ({ route, planned, caller }: Call) =>
    !planned &&
    caller.via !== "task" &&
    (route.changes ? !NOT_RECORDED.test(route.key) : RECORDED_READS.test(route.key));
  return {
    async request(call) {
      if (!isRecorded(call)) return;
      // resolved now, while the client is connected and the object still has its name
      void call.caller.origin?.();
      const isActive = cluster.local().isManager && cluster.local().state === "active";
      const view = isActive && !NODE_KINDS.includes(call.route.kind) ? await cluster.view() : undefined;
      subjects.set(call, subjectOf(call, view));
    },
    response(call, body) {
      const subject = subjects.get(call);
      if (subject && DEPLOYS.test(call.route.key)) subject.Detail = deploymentDetail(body as DeployResponse);
      return body;
    },
    finished(call, status, error) {
      const isRefused =
        error?.code === "not_allowed" ||
        error?.code === "permission_denied" ||
        error?.code === "authorization_denied";
      if (isRefused ? call.planned : !isRecorded(call)) return;
      const topic: AuditTopic = isRefused
        ? "refused"
        : NODE_KINDS.includes(call.route.kind)
          ? "node"
          : "cluster";
      const subject = subjects.get(call) ?? subjectOf(call, undefined);
      const entry = {
        Time: new Date(clock.now()).toISOString(),
        Node: hostname(),
        Action: actionOf(call.route),
        Object: plain(subject.Object),
        Detail:
          (error
            ? plain(causeOf(error), error.code === "loss_not_accepted" ? MAX_DETAIL : MAX_TEXT)
            : plain(subject.Detail ?? "", MAX_DETAIL)) || undefined,
        Result: isRefused ? ("refused" as const) : status >= 400 ? ("failed" as const) : ("ok" as const),
      };
      void Promise.resolve(call.caller.origin?.()).then((origin) => {
        const { user = "unknown", via = call.caller.via, from } = origin ?? {};
        audit.add(topic, { ...entry, User: plain(user), Via: via, From: from });
      });
    },
  };
}

/**
 * Returns only the code of most errors, because their messages may quote values from the request.
 */
function causeOf({ code, message }: CreelError): string {
  if (code === "loss_not_accepted")
    return `loss not accepted: ${message.match(/(?<=--accept-loss )\S+/g)?.join(", ")}`;
  return code === "not_allowed" ? message.slice(message.indexOf("may not")) : code.replaceAll("_", " ");
}

/** Truncates the text, and replaces control characters that a terminal would interpret. */
function plain(text: string, length = MAX_TEXT): string {
  return text.slice(0, length).replace(/[\p{Cc}\p{Cf}]/gu, "?");
}

/** `POST /services/:id/update` is `service update`. */
function actionOf({ key, method, path, kind }: RestRoute): string {
  const words = path.split("/").filter((word) => !/^($|[:*]|creel$|json$)/.test(word));
  const [first = kind, ...rest] = words;
  const verb =
    method === "DELETE"
      ? ["rm"]
      : method === "GET"
        ? ["read"]
        : rest.length === 0 && /s$/.test(first)
          ? ["add"]
          : [];
  return ACTIONS[key] ?? [first.replace(/s$/, ""), ...rest, ...verb].join(" ");
}

function subjectOf({ route, params, query, body }: Call, view: ClusterView | undefined): Subject {
  const [id] = Object.values(params);
  const given = [
    id,
    field(body, "Name"),
    field(body, "Host"),
    query.name,
    query.t,
    query.fromImage,
    query.repo,
  ].flat();
  const name = given.find((value) => typeof value === "string" && value !== "") as string | undefined;
  const known = view && id !== undefined ? nameOf(view, route.kind, id) : undefined;
  const service = view?.services().find(({ spec }) => spec?.name === known);
  const detail =
    route.kind === "service"
      ? serviceDetail(body, query.rollback === "previous", service)
      : route.kind === "user"
        ? userDetail(body)
        : route.key === "POST /creel/stacks/:name/env"
          ? envDetail(body)
          : route.key === "POST /creel/stacks/:name/remove"
            ? acceptedDetail(field(body, "AcceptLosses"))
            : route.key === "POST /creel/stacks/:name/promote"
              ? canaryDetail(field(body, "Percent"))
              : "";
  return { Object: known ?? name ?? "", Detail: detail };
}

function nameOf(view: ClusterView, kind: ObjectKind, ref: string): string | undefined {
  if (kind === "task") {
    const task = view.task(ref);
    return task && taskName(task);
  }
  if (kind === "node") return view.node(ref)?.description?.hostname;
  if (kind !== "service" && kind !== "network" && kind !== "secret" && kind !== "config") return undefined;
  return view[`${kind}s`]().find(({ id, spec }) => id === ref || spec?.name === ref)?.spec?.name;
}

/** The image and the replica count, if they have changed. */
function serviceDetail(body: unknown, isRollback: boolean, existing: Service | undefined): string {
  if (isRollback) return "rollback";
  const image = field(body, "TaskTemplate", "ContainerSpec", "Image");
  const replicas = field(body, "Mode", "Replicated", "Replicas");
  const { task, mode } = existing?.spec ?? {};
  const isScaled =
    typeof replicas === "number" && mode?.$case === "replicated" && replicas !== mode.value.replicas;
  return [
    ...(typeof image === "string" && image !== task?.container?.image
      ? [`image ${withoutDigest(image)}`]
      : []),
    ...(isScaled ? [`replicas ${mode.value.replicas} to ${replicas}`] : []),
  ].join(", ");
}

/** Lists the objects that a deployment changes, with the names of the changed fields. */
function deploymentDetail({ Deployment, New }: DeployResponse): string {
  const { Number: number, RollbackTo, Commit, Canary, Changes, Losses = [] } = Deployment;
  if (!New) return `the same as deployment ${number}`;
  const changes = Changes.map(
    ({ Action, Kind, Name, Details }) =>
      `${Action} ${Kind} ${Name}${Details.length > 0 ? ` (${Details.join(", ")})` : ""}`,
  );
  const head = [
    `deployment ${number}`,
    RollbackTo && `back to ${RollbackTo}`,
    Commit && commitText(Commit),
    canaryDetail(Canary?.Percent),
    acceptedDetail(Losses.map(({ Name }) => Name)),
  ];
  return `${head.filter(Boolean).join(", ")}: ${changes.join(", ") || "no change"}`;
}

function canaryDetail(percent: unknown): string {
  return typeof percent === "number" ? `canary at ${percent}%` : "";
}

function acceptedDetail(losses: unknown): string {
  return Array.isArray(losses) && losses.length > 0 ? `accepted the loss ${losses.join(" and ")}` : "";
}

/**
 * Lists the variable names. A failed request gets no detail, since it may have a value in place of a name.
 */
function envDetail(body: unknown): string {
  const listed = (verb: string, names: unknown[]) =>
    names.filter((name) => typeof name === "string").map((name) => `${verb} ${name}`);
  const set = [field(body, "Set")].flat().map((each) => field(each, "Name"));
  return [...listed("set", set), ...listed("rm", [field(body, "Remove")].flat())].join(", ");
}

function userDetail(body: unknown): string {
  const grants = (part: string, word: string) =>
    ["Stacks", "Images", "Paths", "Capabilities", "Hostnames", "Volumes"].flatMap((kind) => {
      const values = field(body, part, kind);
      return Array.isArray(values) && values.length > 0 ? [word, kind.toLowerCase(), ...values] : [];
    });
  return [
    field(body, "Role"),
    field(body, "Stacks"),
    grants("Grants", "with"),
    grants("Add", "add"),
    grants("Remove", "remove"),
  ]
    .flat()
    .filter((word) => typeof word === "string")
    .join(" ");
}

/** Looks up a body field as the schemas do: case-insensitively, and the last duplicate wins. */
function field(value: unknown, ...path: string[]): unknown {
  const [name, ...rest] = path;
  if (name === undefined) return value;
  if (typeof value !== "object" || value === null) return undefined;
  const isNamed = (key: string) => key.replaceAll("\u017f", "s").toLowerCase() === name.toLowerCase();
  const key = Object.keys(value).findLast(isNamed);
  return key === undefined ? undefined : field((value as Record<string, unknown>)[key], ...rest);
}
