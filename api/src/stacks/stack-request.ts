import { append, CreelError, messageOf } from "@creel/shared";
import type { DeployBody, StackService as ServiceBody } from "@creel/shared/api/stacks";
import { MAX_EXPOSED_PORTS, MAX_IGNORED } from "@creel/shared/api/stacks";
import { isolates } from "@creel/shared/dropped-isolation";
import type { NetworkSpec, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type {
  DroppedIsolation,
  StackContent,
  StackFile,
  StackService,
  StackValue,
} from "@creel/shared/gen/cluster/v1/stacks.ts";
import { withoutDigest } from "@creel/shared/image-reference";
import { contentOf, deploymentsOf, stackValue } from "@creel/shared/kinds/deployment";
import { STACK_LABEL } from "@creel/shared/stack";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";
import { readRegistryAuth } from "../http/registry-auth.ts";
import type { RecentLookups } from "../images/recent-lookups.ts";
import { pinImage } from "../images/service-image.ts";
import { fromOverlayCreate } from "../map/network.ts";
import { ignoredOptions, networkWarnings } from "../map/network-warnings.ts";
import { fromBase64, fromSecretOrConfigBody } from "../map/secrets-and-configs.ts";
import { fromServiceBody } from "../map/service-spec.ts";
import { nameGlobalDrivers } from "../volumes/service-volumes.ts";
import type { EnvValues } from "./stack-env.ts";

/** Converts the objects and values in a deployment's body to the managers' format. */
export async function readStack(
  context: ApiContext,
  lookups: RecentLookups,
  stack: string,
  body: DeployBody,
  env: EnvValues,
): Promise<{ content: StackContent; values: StackValue[]; warnings: string[] }> {
  const view = await context.cluster.view({ linearizable: true });
  env.fillStack(body);
  const values = (body.Values ?? []).map((text) => stackValue(stack, fromBase64(text)));
  const warnings = aboutNetworks(body.Networks ?? [], networkWarnings);
  const fileOf =
    (kind: "secret" | "config") =>
    (file: NonNullable<DeployBody["Secrets"]>[number]): StackFile => {
      const { spec, data } = fromSecretOrConfigBody(file);
      if (!file.Value) values.push(stackValue(stack, data));
      return { spec, value: file.Value || values.at(-1)!.id, ...env.usedByFile(kind, spec.name) };
    };
  const serviceOf = async (service: ServiceBody) => {
    try {
      const read = await readService(context, view, lookups, service, warnings);
      const networks = (body.Networks ?? []).filter(({ Name }) =>
        read.spec.task.networks.some(({ target }) => target === Name),
      );
      const ignored = [...(service.Ignored ?? []), ...aboutNetworks(networks, ignoredOptions)].slice(
        0,
        MAX_IGNORED.count,
      );
      const droppedIsolation = droppedFrom(service, networks);
      return { ...read, ignored, droppedIsolation, ...env.usedByService(service.Spec) };
    } catch (error) {
      if (!(error instanceof CreelError)) throw error;
      const place = [service.Origin, `service ${service.Spec.Name}`].filter(Boolean).join(": ");
      throw CreelError.withText(error.code, `${place}: ${messageOf(error)}`, error);
    }
  };
  const content = {
    networks: (body.Networks ?? []).map(networkOf),
    secrets: (body.Secrets ?? []).map(fileOf("secret")),
    configs: (body.Configs ?? []).map(fileOf("config")),
    services: await Promise.all(body.Services.map(serviceOf)),
  };
  return { content, values, warnings };
}

function aboutNetworks(
  networks: NonNullable<DeployBody["Networks"]>,
  check: typeof networkWarnings,
): string[] {
  return networks.flatMap((network) =>
    check({ ...network, Driver: "overlay" }).map((text) => `network ${network.Name}: ${text}`),
  );
}

/** A stack's networks are overlays, so they apply no option of a bridge. */
function droppedFrom(
  { DroppedIsolation: reported }: ServiceBody,
  networks: NonNullable<DeployBody["Networks"]>,
): DroppedIsolation | undefined {
  if (!reported) return undefined;
  const options = networks.flatMap(({ Name, Options }) =>
    Object.entries(Options ?? {})
      .filter(([key, value]) => key.startsWith("com.docker.") && isolates(key, value))
      .map(([key, value]) => ({
        key: `${Name} ${key}`,
        warning: `network ${Name}: the option ${key}=${value} has no effect`,
      })),
  );
  const keys = new Map(reported.map(({ Key, Warning }) => [Key, { key: Key, warning: Warning }]));
  return { settings: [...options, ...keys.values()].slice(0, MAX_IGNORED.count) };
}

function networkOf(body: NonNullable<DeployBody["Networks"]>[number]): NetworkSpec {
  if (body.Driver && body.Driver !== "overlay")
    throw new CreelError("unsupported", {
      message: `network ${body.Name}: a ${body.Driver} network cannot span the cluster; use the driver overlay`,
    });
  return fromOverlayCreate(body);
}

/** The client has either resolved the tags already, or opted out of that. */
async function readService(
  context: ApiContext,
  view: ClusterView,
  lookups: RecentLookups,
  body: ServiceBody,
  warnings: string[],
): Promise<Omit<StackService, "envValues" | "variables" | "placeholders" | "ignored">> {
  const spec = fromServiceBody(body.Spec);
  if (body.MayEnd) spec.mayEnd = true;
  if (body.ExposedPorts?.length)
    spec.exposed = {
      tcpPorts: [...new Set(body.ExposedPorts.slice(0, MAX_EXPOSED_PORTS))].sort((a, b) => a - b),
    };
  const container = spec.task.container;
  const auth = readRegistryAuth(body.RegistryAuth ?? undefined);
  container.registryAuth = auth;
  if (body.ImageID) {
    const { digest } = await context.engine.images.getManifest({ ref: body.ImageID });
    container.image =
      (await earlierBuild(context, view, spec, body.BuildInputs)) ??
      `${withoutDigest(container.image)}@${digest}`;
  }
  const existing = view.services().find((each) => each.spec?.name === spec.name)?.spec;
  await nameGlobalDrivers(context.engine, spec, existing);
  const lookup = lookups.of(container.image);
  const resolve = body.ImageID ? "changed" : "never";
  // else the update would count as forced, which resolves the tag again
  spec.task.forceUpdate = existing?.task?.forceUpdate ?? 0;
  append(warnings, (await pinImage(context, spec, { auth, existing, resolve, lookup })).warnings);
  return {
    spec: { ...spec, task: { ...spec.task, forceUpdate: 0 }, imageByTag: false },
    dependsOn: (body.DependsOn ?? []).map(({ Service, Condition, Restart, Optional }) => ({
      service: Service,
      condition: Condition,
      restart: Restart ?? false,
      optional: Optional ?? false,
    })),
    origin: body.Origin ?? "",
    buildInputs: body.BuildInputs ?? "",
    ownImage: Boolean(body.OwnImage || body.ImageID) || undefined,
    fallbacks: (body.Fallbacks ?? []).map(({ Key, Unset }) => ({ key: Key, unset: Unset })),
    undeclaredPorts: body.UndeclaredPorts ?? [],
    mayKeepRunning: body.MayKeepRunning ?? false,
  };
}

/** The image that an earlier deployment has built from the same inputs, if a node still has it. */
async function earlierBuild(
  { cluster }: ApiContext,
  view: ClusterView,
  spec: ServiceSpec,
  inputs: string | null | undefined,
): Promise<string | undefined> {
  const imageOf = (each: ServiceSpec) => each.task.container.image;
  const earlier = deploymentsOf(view, spec.labels[STACK_LABEL])
    .flatMap(({ content }) => contentOf(view, content).services)
    .findLast(
      (each) =>
        inputs &&
        each.buildInputs === inputs &&
        each.spec.name === spec.name &&
        withoutDigest(imageOf(each.spec)) === imageOf(spec),
    );
  const image = earlier && imageOf(earlier.spec);
  return image && (await cluster.findImages(image)).found.length > 0 ? image : undefined;
}
