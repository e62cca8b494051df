import type { StoreView } from "@creel/manager";
import { CreelError, createPromiseClient, isCreelError, unary } from "@creel/shared";
import { NodeRole, type Secret, type Task, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type DriverSecretRequest,
  SecretDriversClient,
  type SecretDriversServer,
  SecretDriversService,
} from "@creel/shared/gen/cluster/v1/secret_drivers.ts";
import { callPlugin } from "@creel/shared/plugins";
import { taskName } from "@creel/shared/task-template";
import { connect, type IdentitySource, type NodeServer } from "@creel/shared/tls";
import type { EngineClient } from "@creel/worker";

const PLUGIN_TIMEOUT_MS = 10_000;
const CALL_TIMEOUT_MS = 2 * PLUGIN_TIMEOUT_MS;
/** As for a stored secret. */
const MAX_BYTES = 500 << 10;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** Serves task secrets from this node's secret driver plugins. `view` rejects unless this node is a manager. */
export function serveSecretDrivers(
  server: NodeServer,
  engine: EngineClient,
  view: () => Promise<StoreView>,
): void {
  const service: SecretDriversServer = {
    get: unary(async (request, call) => {
      const { nodeId } = server.identityOf(call);
      return { value: await fetchFromPlugin(engine, await view(), nodeId, request) };
    }),
  };
  server.add(SecretDriversService, service, { get: [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER] });
}

/** Tries each manager in turn, so that the plugin need not be installed on all of them. */
export async function fetchDriverSecret(
  identity: IdentitySource,
  managers: string[],
  request: DriverSecretRequest,
): Promise<Buffer> {
  const errors: unknown[] = [];
  for (const addr of managers) {
    using client = connect(SecretDriversClient, addr, identity, { role: NodeRole.NODE_ROLE_MANAGER });
    try {
      const calls = createPromiseClient<SecretDriversServer>(
        client,
        SecretDriversService,
        addr,
        CALL_TIMEOUT_MS,
      );
      return (await calls.get(request)).value;
    } catch (error) {
      errors.push(error);
    }
  }
  // prefer a plugin's own error to "plugin not found" from another manager
  throw (
    errors.find((error) => isCreelError(error, "plugin_failed")) ?? errors[0] ?? new CreelError("no_leader")
  );
}

async function fetchFromPlugin(
  engine: EngineClient,
  view: StoreView,
  nodeId: string,
  { taskId, secretId }: DriverSecretRequest,
): Promise<Buffer> {
  const [task, secret] = [view.task(taskId), view.secret(secretId)];
  const isWanted = task?.nodeId === nodeId && task.desiredState <= TaskState.TASK_STATE_RUNNING;
  const name = secret?.spec?.driver?.name;
  if (!isWanted || !name || !task.spec?.container?.secrets.some(({ id }) => id === secretId))
    throw new CreelError("no_such_secret", { id: secretId });
  const call = { name, kind: "secretprovider", method: "SecretProvider.GetSecret" } as const;
  const response = await callPlugin(engine.plugins, {
    ...call,
    body: pluginRequest(view, task, secret),
    timeoutMs: PLUGIN_TIMEOUT_MS,
  });
  const text = (response as { Value?: unknown } | null)?.Value;
  const value = Buffer.from(typeof text === "string" && BASE64.test(text) ? text : "", "base64");
  if (value.length > 0 && value.length < MAX_BYTES) return value;
  const failure = value.length === 0 ? "no value" : `more than ${MAX_BYTES} bytes`;
  throw CreelError.withText(
    "plugin_failed",
    `plugin ${name} has returned ${failure} for the secret ${secret.spec.name}`,
  );
}

/** Builds the request in dockerd's format, with Swarm's enum values for modes and protocols. */
function pluginRequest(view: StoreView, task: Task, { spec }: Secret): object {
  const container = task.spec.container;
  const endpoint = view.service(task.serviceId)?.spec?.endpoint;
  return {
    SecretName: spec.name,
    SecretLabels: spec.labels,
    ServiceHostname: container.hostname,
    ServiceName: task.serviceName,
    ServiceID: task.serviceId,
    ServiceLabels: task.serviceLabels,
    ServiceEndpointSpec: endpoint && {
      Mode: endpoint.mode === "dnsrr" ? 1 : 0,
      Ports: endpoint.ports.map((port) => ({
        Name: port.name,
        Protocol: ["tcp", "udp", "sctp"].indexOf(port.protocol || "tcp"),
        TargetPort: port.targetPort,
        PublishedPort: port.publishedPort,
        PublishMode: port.publishMode === "host" ? 1 : 0,
      })),
    },
    TaskID: task.id,
    TaskName: taskName(task),
    TaskImage: container.image,
    NodeID: task.nodeId,
  };
}
