import { withoutDigest } from "@creel/shared/image-reference";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Command } from "commander";
import { ContextStore, DEFAULT } from "../../config/contexts.ts";
import type { Context } from "../../context.ts";

/** A word that may come next, and its description. */
export type Candidate = [word: string, description: string];

/** The shell blocks during completion, so lookups give up after this time. */
const TIMEOUT_MS = 1000;

type FindNames = (context: Context, command: Command) => Promise<Candidate[]>;

/** Commands that apply only to containers in these states. */
const STATES: Record<string, string[]> = {
  attach: ["running"],
  exec: ["running"],
  kill: ["running", "paused"],
  pause: ["running"],
  stop: ["running", "paused", "restarting"],
  unpause: ["paused"],
  start: ["created", "exited"],
  stats: ["running", "paused"],
  top: ["running", "paused"],
};

const containers: FindNames = async ({ client }, command) => {
  const states = STATES[command.name()];
  const filters = states && JSON.stringify({ status: states });
  const found = await client.call("GET /containers/json", {
    query: {
      all: true,
      filters,
    },
  });
  return found.flatMap(({ Names, Image }) =>
    Names.map((name): Candidate => [name.replace(/^\//, ""), Image]),
  );
};
const containerPaths: FindNames = async (context, command) =>
  (await containers(context, command)).map(([name, image]): Candidate => [`${name}:`, image]);
const images: FindNames = async ({ client }) => {
  const found = await client.call("GET /images/json");
  return found.flatMap(({ RepoTags }) => (RepoTags ?? []).map((name): Candidate => [name, ""]));
};
const networks: FindNames = async ({ client }) =>
  (await client.call("GET /networks")).map(({ Name, Driver }) => [Name, Driver]);
const volumes: FindNames = async ({ client }) =>
  ((await client.call("GET /volumes")).Volumes ?? []).map(({ Name }) => [Name, ""]);
const nodes: FindNames = async ({ client }) =>
  (await client.call("GET /nodes")).map((node) => [node.Description.Hostname, node.Spec.Role]);
const services: FindNames = async ({ client }) =>
  (await client.call("GET /services")).map(({ Spec }) => [
    Spec.Name,
    withoutDigest(Spec.TaskTemplate.ContainerSpec.Image),
  ]);
const stacks: FindNames = async ({ client }) => {
  const filters = JSON.stringify({ label: [STACK_LABEL] });
  const found = await client.call("GET /services", { query: { filters } });
  return [...new Set(found.map(({ Spec }) => Spec.Labels![STACK_LABEL]!))].map(
    (name): Candidate => [name, ""],
  );
};
const secretsOrConfigs =
  (kind: "secrets" | "configs"): FindNames =>
  async ({ client }) =>
    (await client.call(`GET /${kind}`)).map(({ Spec }) => [Spec.Name, ""]);
const scaleArguments: FindNames = async ({ client }) =>
  (await client.call("GET /services")).map(({ Spec }) => [`${Spec.Name}=`, ""]);
const tasks: FindNames = async ({ client }) => {
  const filters = JSON.stringify({ "desired-state": ["running"] });
  const [all, owners] = await Promise.all([
    client.call("GET /tasks", { query: { filters } }),
    client.call("GET /services"),
  ]);
  const names = new Map(owners.map(({ ID, Spec }) => [ID, Spec.Name]));
  return all.map(({ ID, ServiceID, Slot, Status }) => [
    Slot ? `${names.get(ServiceID)}.${Slot}` : ID,
    Status.State,
  ]);
};
const contexts: FindNames = async () => [
  [DEFAULT, "this machine's daemon"],
  ...new ContextStore().list().map((each): Candidate => [each.Name, each.Metadata.Description ?? ""]),
];

/** The kinds of objects that `creel inspect` finds. */
const ALL_KINDS = [
  ...[containers, images, networks, volumes, nodes],
  ...[services, tasks, secretsOrConfigs("secrets"), secretsOrConfigs("configs")],
];

/** Name lookups, keyed by the name of the argument or option they complete. */
const FINDERS: Record<string, FindNames> = {
  container: containers,
  from: containerPaths,
  to: containerPaths,
  image: images,
  source: images,
  network: networks,
  "network-add": networks,
  "network-rm": networks,
  volume: volumes,
  node: nodes,
  plugin: async ({ client }) => (await client.call("GET /plugins")).map(({ Name }) => [Name, ""]),
  service: services,
  stack: stacks,
  project: stacks,
  task: tasks,
  "service|task": services,
  "service=replicas": scaleArguments,
  secret: secretsOrConfigs("secrets"),
  "secret-add": secretsOrConfigs("secrets"),
  "secret-rm": secretsOrConfigs("secrets"),
  config: secretsOrConfigs("configs"),
  "config-add": secretsOrConfigs("configs"),
  "config-rm": secretsOrConfigs("configs"),
  context: contexts,
  name: async (context, command) => {
    const all = await Promise.allSettled(
      command.name() === "inspect" ? ALL_KINDS.map((find) => find(context, command)) : [],
    );
    return all.flatMap((each) => (each.status === "fulfilled" ? each.value : []));
  },
  "worker|manager": async () => [
    ["worker", ""],
    ["manager", ""],
  ],
};

/** Existing names for an argument or option. */
export async function namesFor(context: Context, parameter: string, command: Command): Promise<Candidate[]> {
  const find = Object.hasOwn(FINDERS, parameter) ? FINDERS[parameter] : undefined;
  if (find === undefined) return [];
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<Candidate[]>((resolve) => {
    timer = setTimeout(resolve, TIMEOUT_MS, []);
  });
  // Shell completion cannot display errors.
  return await Promise.race([find(context, command).catch(() => []), timeout]).finally(() =>
    clearTimeout(timer),
  );
}
