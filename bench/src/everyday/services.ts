import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { RestError } from "../../../tools/src/rest.ts";
import { poll } from "../cluster.ts";
import { timeOf } from "../measure.ts";
import { ALL_CLIENTS, COMMANDS, type Operation, query } from "./operation.ts";
import { IDLE, type Side } from "./side.ts";

const MANY = 50;
const TASKS = 4;
const STACK = ["web", "api", "worker"];

const manyServices = (side: Side) =>
  side.once("many services", async () => {
    for (let i = 0; i < MANY; i++) await side.service(`listed${i}`, "local", 0);
  });

/** Services and stacks. The bench `scale` has the larger changes. */
export const services: Operation[] = [
  {
    part: "services.create",
    name: "service create, until a task runs on another node",
    work: "daemon",
    clients: COMMANDS,
    async run(side, client) {
      const [name, image] = [side.newName(), await side.image()];
      const options = `--detach --no-resolve-image --name ${name} --constraint node.role==worker`;
      const { ms } = await side.sh(`$cli service create ${options} ${image} sh -c '${IDLE}'`, client);
      const started = await timeOf(() => side.running(name, 1));
      await side.rest.delete(`/services/${name}`);
      await side.removed(`com.docker.swarm.service.name=${name}`);
      return ms + started;
    },
  },
  {
    part: "services.scale",
    name: "service scale from 1 to 2 and back, until the tasks have followed",
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      await side.service("scaled", "remote");
      return await timeOf(async () => {
        for (const replicas of [2, 1]) {
          await side.sh(`$cli service scale --detach scaled=${replicas}`);
          await side.running("scaled", replicas);
        }
      });
    },
  },
  {
    part: "services.update",
    name: "service update of a label",
    work: "daemon",
    clients: ["docker"],
    async run(side) {
      const value = side.newName();
      await side.service("far", "remote");
      const { ms } = await side.sh(`$cli service update --detach --label-add mark=${value} far`);
      await side.prints("docker service inspect --format '{{.Spec.Labels.mark}}' far", value);
      return ms;
    },
  },
  query({
    part: "services.ps",
    name: `service ps of ${TASKS} tasks`,
    work: "client",
    clients: COMMANDS,
    prepare: (side) => side.service("several", "remote", TASKS),
    command: "service ps several",
    expect: [/several\.\d/g, TASKS],
  }),
  query({
    part: "services.nodes",
    name: "node ls",
    work: "client",
    clients: ["docker", "REST"],
    prepare: async () => {},
    command: "node ls",
    path: "/nodes",
    expect: [/\bready\b/gi, 2],
  }),
  {
    part: "stacks.deploy",
    name: `stack deploy of ${STACK.length} services, until they run, and stack rm`,
    work: "daemon",
    clients: COMMANDS,
    async run(side, client) {
      const name = side.newName();
      const service = { image: await side.image(), command: ["sh", "-c", IDLE] };
      const file = { services: Object.fromEntries(STACK.map((each) => [each, service])) };
      writeFileSync(join(side.inputs.dir, "compose.yaml"), JSON.stringify(file));
      const ms = await timeOf(async () => {
        await side.sh(`$cli stack deploy --detach --resolve-image never -c $in/compose.yaml ${name}`, client);
        for (const each of STACK)
          await poll(each, () => side.running(`${name}_${each}`, 1).catch(unlessMissing));
        await side.sh(`$cli stack rm ${name}`, client);
        await side.removed(`com.docker.stack.namespace=${name}`);
      });
      for (const each of STACK) await side.lacks(`/services/${name}_${each}`);
      return ms;
    },
  },
  query({
    part: "services.ls",
    name: `service ls of ${MANY}`,
    work: "daemon",
    clients: ALL_CLIENTS,
    prepare: manyServices,
    command: "service ls",
    path: "/services?status=true",
    expect: [/listed\d+/g, MANY],
  }),
];

/** `creel stack deploy --detach` ends before the services exist. */
function unlessMissing(error: unknown): undefined {
  if (!(error instanceof RestError && error.status === 404)) throw error;
}
