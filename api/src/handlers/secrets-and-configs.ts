import { invalid } from "@creel/shared";
import { DataSpecSchema, RotateSchema } from "@creel/shared/api/secrets";
import { anyOf, labelsMatch } from "@creel/shared/filters";
import type { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Secret, SecretSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { parseFilters } from "../http/filters.ts";
import { integer, text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findOne } from "../map/find.ts";
import { toSecretRotation } from "../map/secret-rotation.ts";
import { fromBase64, fromSecretOrConfigBody, toSecretOrConfig } from "../map/secrets-and-configs.ts";
import { bodyOf } from "../schema/body.ts";

const readSpec = bodyOf(DataSpecSchema);
const readRotate = bodyOf(RotateSchema);
type Kind = NonNullable<ControlRequest["kind"]>;
type Spec = { spec: SecretSpec; data: Buffer };

/** What differs between the REST routes of secrets and of configs. */
interface Resource {
  kind: "secret" | "config";
  /** Whether clients may read the data. */
  readable: boolean;
  list(view: ClusterView): Secret[];
  create(value: Spec): Kind;
  update(value: Spec & { id: string; version: number }): Kind;
  remove(id: string): Kind;
  rotate(value: { id: string; data: Buffer }): Kind;
}

const SECRETS: Resource = {
  kind: "secret",
  readable: false,
  list: (view) => view.secrets(),
  create: (value) => ({ $case: "createSecret", value }),
  update: (value) => ({ $case: "updateSecret", value }),
  remove: (value) => ({ $case: "removeSecret", value }),
  rotate: (value) => ({ $case: "rotateSecret", value }),
};

const CONFIGS: Resource = {
  kind: "config",
  readable: true,
  list: (view) => view.configs(),
  create: (value) => ({ $case: "createConfig", value }),
  update: (value) => ({ $case: "updateConfig", value }),
  remove: (value) => ({ $case: "removeConfig", value }),
  rotate: (value) => ({ $case: "rotateConfig", value }),
};

export function secretAndConfigHandlers(rest: RestTable, context: ApiContext): void {
  for (const resource of [SECRETS, CONFIGS]) registerResource(resource, rest, context);
}

function registerResource(resource: Resource, rest: RestTable, { cluster }: ApiContext): void {
  const { kind, readable, list } = resource;
  const currentView = () => cluster.view({ linearizable: true });
  const find = (view: ClusterView, id: string) =>
    findOne(list(view), id, (object) => object.spec?.name ?? "", `no_such_${kind}`);

  rest.add(`GET /${kind}s`, `read:${kind}`, async (request) => {
    const filters = parseFilters(text(request.query, "filters"), ["id", "label", "name", "names"]);
    return list(await currentView())
      .filter(
        ({ id, spec }) =>
          anyOf(filters, "id", (wanted) => id.startsWith(wanted)) &&
          anyOf(filters, "name", (wanted) => spec.name.startsWith(wanted)) &&
          anyOf(filters, "names", (wanted) => spec.name === wanted) &&
          labelsMatch(filters, "label", spec.labels),
      )
      .map((object) => toSecretOrConfig(object, readable));
  });

  rest.add(`POST /${kind}s/create`, `deploy:${kind}`, async (request, reply) => {
    const { id } = await cluster.control({
      kind: resource.create(fromSecretOrConfigBody(readSpec(request.body))),
    });
    reply.code(201);
    return { ID: id };
  });

  rest.add(`GET /${kind}s/:id`, `read:${kind}`, async (request) =>
    toSecretOrConfig(find(await currentView(), request.params.id), readable),
  );

  rest.add(`POST /${kind}s/:id/update`, `deploy:${kind}`, async (request, reply) => {
    if (text(request.query, "version") === "") {
      throw invalid(`invalid ${kind} version '': the version of the ${kind} must be given`);
    }
    const version = integer(request.query, "version", 0);
    const body = fromSecretOrConfigBody(readSpec(request.body));
    const { id } = find(await currentView(), request.params.id);
    await cluster.control({ kind: resource.update({ id, version, ...body }) });
    return reply.code(200).send();
  });

  rest.add(`DELETE /${kind}s/:id`, `deploy:${kind}`, async (request, reply) => {
    const { id } = find(await currentView(), request.params.id);
    await cluster.control({ kind: resource.remove(id) });
    return reply.code(204).send();
  });

  rest.add(`POST /creel/${kind}s/:id/rotate`, `deploy:${kind}`, async (request) => {
    const data = fromBase64(readRotate(request.body).Data);
    const { id } = find(await currentView(), request.params.id);
    await cluster.control({ kind: resource.rotate({ id, data }) });
    return rotationOf(id);
  });

  rest.add(`GET /creel/${kind}s/:id/rotation`, `read:${kind}`, async (request) =>
    rotationOf(find(await currentView(), request.params.id).id),
  );

  async function rotationOf(id: string) {
    const view = await cluster.view();
    return toSecretRotation(find(view, id), kind, view);
  }
}
