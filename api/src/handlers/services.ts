import { isDeepStrictEqual } from "node:util";
import { invalid } from "@creel/shared";
import { type ServiceBody, ServiceSpecSchema } from "@creel/shared/api/service-spec";
import type { ServiceNotes } from "@creel/shared/api/services";
import { anyOf, labelsMatch } from "@creel/shared/filters";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeState, type Service, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import { isStablyAsleep, SLEEPS } from "@creel/shared/kinds/sleep";
import { rollbackSpecOf } from "@creel/shared/rollback";
import { hasSchedule } from "@creel/shared/schedule";
import type { FastifyRequest } from "fastify";
import { callerOf } from "../access/access.ts";
import type { ApiContext } from "../context.ts";
import { parseFilters } from "../http/filters.ts";
import { flag, integer, type Query, text } from "../http/query.ts";
import { AUTH_HEADER, readRegistryAuth } from "../http/registry-auth.ts";
import type { RestTable } from "../http/rest-table.ts";
import { hasVersion, versionOf } from "../http/version.ts";
import type { RecentLookups } from "../images/recent-lookups.ts";
import { type PinOptions, type PinResult, pinImage } from "../images/service-image.ts";
import { findService } from "../map/find.ts";
import { keepOwnFields } from "../map/own-fields.ts";
import { toPolicyFacts } from "../map/policy.ts";
import { randomName } from "../map/random-name.ts";
import { replicaIntent } from "../map/replica-intent.ts";
import { replicaTasks, toService, toServiceStatus, withStuckStatus } from "../map/service.ts";
import { fromServiceBody } from "../map/service-spec.ts";
import { withSwap } from "../map/service-swap.ts";
import { withNewerFields } from "../map/written-back.ts";
import { awaitFreedPorts } from "../networks/freed-ports.ts";
import { bodyOf } from "../schema/body.ts";
import { EnvValues } from "../stacks/stack-env.ts";
import { nameGlobalDrivers } from "../volumes/service-volumes.ts";

const readSpec = bodyOf(ServiceSpecSchema);
const MODES: Record<string, string> = {
  replicated: "replicated",
  global: "global",
  replicatedJob: "replicated-job",
  globalJob: "global-job",
};

export function serviceHandlers(rest: RestTable, context: ApiContext, lookups: RecentLookups): void {
  const { cluster } = context;
  const currentView = () => cluster.view({ linearizable: true });
  const specOf = async (body: ServiceBody) => {
    const isOnNetworks = body.TaskTemplate?.Networks?.length || body.Networks?.length;
    const local = isOnNetworks ? (await context.engine.networks.list({})).networks : [];
    const spec = fromServiceBody(body, local.find(({ driver }) => driver === "host")?.id);
    for (const { target } of spec.task?.networks ?? []) {
      const found = local.find(({ id, name, driver }) => driver !== "overlay" && [id, name].includes(target));
      if (found && !(await currentView()).networks().some((each) => each.spec.name === target))
        throw invalid(
          `network ${found.name} exists only on this node, so services cannot use it: create one with creel network create --driver overlay NAME`,
        );
    }
    return spec;
  };
  const pin = (request: FastifyRequest, spec: ServiceSpec, existing: ServiceSpec | undefined) => {
    const container = spec.task?.container;
    const lookup = lookups.of(container?.image ?? "");
    return pinImage(context, spec, {
      auth: container?.registryAuth,
      existing,
      resolve: whenToResolve(request),
      lookup,
    });
  };
  const mode = (service: Service) => MODES[service.spec?.mode?.$case ?? "replicated"];

  rest.add("GET /services", "read:service", async (request) => {
    const { query } = request;
    const filters = parseFilters(text(query, "filters"), ["id", "name", "label", "mode", "runtime"]);
    const view = await currentView();
    const status = flag(query, "status");
    const isReady = (id: string) => view.node(id)?.status?.state === NodeState.NODE_STATE_READY;
    return view
      .services()
      .filter(
        (service) =>
          anyOf(filters, "id", (id) => service.id.startsWith(id)) &&
          anyOf(filters, "name", (name) => (service.spec?.name ?? "").startsWith(name)) &&
          labelsMatch(filters, "label", service.spec?.labels ?? {}) &&
          anyOf(filters, "mode", (wanted) => mode(service) === wanted) &&
          anyOf(filters, "runtime", (runtime) => (service.spec?.task?.runtime || "container") === runtime),
      )
      .map((service) => ({
        ...toService(service, (id) => view.network(id), flag(query, "insertDefaults")),
        ServiceStatus: status
          ? {
              ...toServiceStatus(service, replicaTasks(view, service), isReady),
              ...(isStablyAsleep(view, service) && { DesiredTasks: 0, Asleep: true }),
              ...(service.stopped && { DesiredTasks: 0, Stopped: true }),
            }
          : undefined,
      }));
  });

  rest.add("POST /services/create", "deploy:service", async (request, reply) => {
    const body = inVersionOf(request, readSpec(request.body));
    const from = text(request.query, "valuesFrom");
    if (from !== "") new EnvValues(await currentView(), callerOf(request), from.split(",")).fillService(body);
    const spec = await specOf(body);
    spec.name ||= randomName();
    const auth = readRegistryAuth(request.headers[AUTH_HEADER]);
    setAuth(spec, auth);
    await nameGlobalDrivers(context.engine, spec, undefined);
    const image = await pin(request, spec, undefined);
    await awaitFreedPorts(context, [spec]);
    const { id, warnings } = await cluster.control(
      ControlRequest.fromPartial({ kind: { $case: "createService", value: { spec } } }),
    );
    reply.code(201);
    return { ID: id, ...notes(request, image, warnings) };
  });

  rest.add("GET /services/:id", "read:service", async (request) => {
    const view = await currentView();
    const service = findService(view, request.params.id);
    const previousSpec = rollbackSpecOf(service, flag(request.query, "skipScaling"));
    const json = toService(
      { ...service, previousSpec },
      (id) => view.network(id),
      flag(request.query, "insertDefaults"),
    );
    return withStuckStatus(json, service, (await cluster.requireManager()).stuck(service.id));
  });

  rest.add("GET /creel/services/:id/policy", "read:service", async ({ params }) => {
    const view = await currentView();
    return toPolicyFacts(view, findService(view, params.id).spec);
  });

  rest.add("POST /services/:id/update", "deploy:service", async (request) => {
    const { query } = request;
    const rollbackTo = text(query, "rollback");
    if (!["", "none", "previous"].includes(rollbackTo)) {
      throw invalid(`unrecognized rollback option ${rollbackTo}`);
    }
    if (text(query, "version") === "") {
      throw invalid("invalid service version '': the version of the service must be given");
    }
    const rollback = rollbackTo === "previous";
    const sent = rollback ? undefined : readSpec(request.body);
    const service = findService(await currentView(), request.params.id);
    const body = sent && inVersionOf(request, sent, service.spec);
    const spec = body ? await specOf(body) : ServiceSpec.fromPartial({});
    const { id } = service;
    let image: PinResult = { warnings: [] };
    if (body) {
      keepOwnFields(spec, body, service);
      await nameGlobalDrivers(context.engine, spec, service.spec);
      const auth =
        readRegistryAuth(request.headers[AUTH_HEADER]) ??
        existingAuth(service, text(query, "registryAuthFrom"));
      setAuth(spec, auth);
      image = await pin(request, spec, service.spec);
      await awaitFreedPorts(context, [spec]);
    }
    const version = integer(query, "version", 0);
    const replicas = sent && replicaIntent(sent, service, version);
    const { warnings } = await cluster.control(
      ControlRequest.fromPartial({
        kind: {
          $case: "updateService",
          value: {
            id,
            version,
            spec,
            rollback,
            replicas,
            skipScaling: flag(query, "skipScaling") || undefined,
          },
        },
      }),
    );
    const repeated = service.jobStatus ? repeatedJobWarnings(service, (await currentView()).service(id)) : [];
    return notes(request, image, [...warnings, ...repeated]);
  });

  rest.add("POST /creel/services/:id/restart", "deploy:service", async (request, reply) => {
    const view = await currentView();
    const { id } = findService(view, request.params.id);
    const keepsContainers = flag(request.query, "keepContainers");
    await cluster.control({
      kind: keepsContainers
        ? { $case: "changeRunState", value: { id, action: "restart" } }
        : { $case: "restartService", value: id },
    });
    return reply.code(204).send();
  });

  for (const action of ["stop", "start"] as const)
    rest.add(`POST /creel/services/:id/${action}`, "deploy:service", async (request, reply) => {
      const { id } = findService(await currentView(), request.params.id);
      await cluster.control({ kind: { $case: "changeRunState", value: { id, action } } });
      return reply.code(204).send();
    });

  rest.add("POST /creel/services/:id/wake", "deploy:service", async (request) => {
    const { id } = findService(await currentView(), request.params.id);
    await cluster.control({ kind: { $case: "wakeService", value: id } });
    const phase = (await currentView()).of(SLEEPS).get(id)?.phase;
    return { State: phase === undefined ? "awake" : phase === "failed" ? "failed" : "waking" } as const;
  });

  rest.add("DELETE /services/:id", "deploy:service", async (request, reply) => {
    const { id } = findService(await currentView(), request.params.id);
    await cluster.control(ControlRequest.fromPartial({ kind: { $case: "removeService", value: id } }));
    return reply.code(200).send();
  });
}

/**
 * The warnings of a response. For Docker's client, which displays only warnings, they include the image's
 * source.
 */
function notes(request: FastifyRequest, { source, warnings }: PinResult, more: string[]): ServiceNotes {
  const all = [...(source !== undefined && isDockerClient(request) ? [source] : []), ...warnings, ...more];
  return {
    Warnings: all.length > 0 ? all : null,
    ...(flag((request.query ?? {}) as Query, "details") && { ImageSource: source }),
  };
}

/** Docker's client resolves the digest itself, unless its user sets --no-resolve-image. */
function whenToResolve(request: FastifyRequest): PinOptions["resolve"] {
  const when = text((request.query ?? {}) as Query, "resolveImage");
  if (when === "never" || when === "always") return when;
  return isDockerClient(request) ? "client" : "changed";
}

function isDockerClient({ headers }: FastifyRequest): boolean {
  return headers["user-agent"]?.startsWith("Docker-Client/") ?? false;
}

function setAuth({ task }: ServiceSpec, auth: RegistryAuth | undefined): void {
  if (task?.container) task.container.registryAuth = auth;
}

/** The service's existing credentials, for an update without new ones. */
function existingAuth({ spec, previousSpec }: Service, from: string): RegistryAuth | undefined {
  if (from === "" || from === "spec") return spec?.task?.container?.registryAuth;
  if (from !== "previous-spec") {
    throw invalid(`unsupported registryAuthFrom value: ${from}`);
  }
  if (!previousSpec) {
    throw invalid("service does not have a previous spec");
  }
  return previousSpec.task?.container?.registryAuth;
}

/** Swarm runs a job again after every update, even one that changes nothing. */
function repeatedJobWarnings({ spec, jobStatus }: Service, after: Service | undefined): string[] {
  const isSameRun =
    after?.jobStatus?.iteration === jobStatus?.iteration && isDeepStrictEqual(after?.spec.mode, spec.mode);
  return isSameRun && !hasSchedule(spec) && !hasSchedule(after?.spec)
    ? [`job ${spec.name} does not run again, since its task is unchanged: use creel job run ${spec.name}`]
    : [];
}

/** What a service's body means in the request's version of the API. */
function inVersionOf(
  request: Pick<FastifyRequest, "raw" | "body">,
  body: ServiceBody,
  existing?: ServiceSpec,
): ServiceBody {
  if (hasVersion(request, "1.52")) return withSwap(body, request.body, existing);
  return existing ? withNewerFields(body, existing, versionOf(request.raw)) : body;
}
