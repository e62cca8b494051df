import assert from "node:assert/strict";
import { timeOf } from "../measure.ts";
import { ALL_CLIENTS, COMMANDS, type Operation, query } from "./operation.ts";
import { IDLE, type Side } from "./side.ts";

const MANY = 100;

const manyContainers = (side: Side) =>
  side.once("many containers", async () => {
    const Image = await side.image();
    for (let i = 0; i < MANY; i++) await side.rest.post(`/containers/create?name=listed${i}`, { Image });
  });

/** Times a command on a new running container, which must then be in this state. */
function onRunning(command: string, state: string, before = ":"): Operation["run"] {
  return async (side, client) => {
    const name = side.newName();
    await side.image();
    // A signal before the script's trap would be ignored.
    const awaitTrap = "docker exec $c sh -c 'until [ -e /tmp/ready ]; do sleep 0.01; done'";
    await side.sh(`c=${name}; docker run -d --name $c base sh -c '${IDLE}'; ${awaitTrap}; ${before}`);
    const { ms } = await side.sh(`c=${name}; ${command}`, client);
    await side.prints(`docker ps -a --filter 'name=^${name}$' --format '{{.State}}'`, state);
    if (state !== "") await side.rest.delete(`/containers/${name}?force=1`);
    return ms;
  };
}

const lifecycle = (part: string, name: string, run: Operation["run"]): Operation => ({
  part: `containers.${part}`,
  name,
  work: "daemon",
  clients: ["docker"],
  run,
});

/** The life of a container, and commands in it. */
export const containers: Operation[] = [
  {
    part: "containers.run",
    name: "run --rm",
    work: "daemon",
    clients: COMMANDS,
    async run(side, client) {
      await side.image();
      const { ms, output } = await side.sh("$cli run --rm base echo hello", client);
      assert.equal(output, "hello\n");
      return ms;
    },
  },
  {
    part: "containers.create",
    name: "create and rm",
    work: "daemon",
    clients: ["docker", "REST"],
    async run(side, client) {
      const [name, Image] = [side.newName(), await side.image()];
      const byRest = async () => {
        await side.rest.post(`/containers/create?name=${name}`, { Image });
        await side.rest.delete(`/containers/${name}`);
      };
      const script = `$cli create --name ${name} base; $cli rm ${name}`;
      const ms = client === "REST" ? await timeOf(byRest) : (await side.sh(script)).ms;
      await side.lacks(`/containers/${name}/json`);
      return ms;
    },
  },
  lifecycle("start", "start", onRunning("$cli start $c", "running", "docker stop $c")),
  lifecycle("stop", "stop", onRunning("$cli stop $c", "exited")),
  lifecycle("restart", "restart", onRunning("$cli restart $c", "running")),
  lifecycle("pause", "pause and unpause", onRunning("$cli pause $c; $cli unpause $c", "running")),
  lifecycle("rm", "rm --force", onRunning("$cli rm --force $c", "")),
  query({
    part: "containers.inspect",
    name: "inspect",
    work: "client",
    clients: ALL_CLIENTS,
    prepare: (side) => side.container("idle"),
    command: "container inspect idle",
    path: "/containers/idle/json",
    expect: [/"Status": ?"running"/g, 1],
  }),
  query({
    part: "containers.top",
    name: "top",
    work: "client",
    clients: ["docker"],
    prepare: (side) => side.container("idle"),
    command: "top idle",
    expect: [/trap exit TERM/g, 1],
  }),
  query({
    part: "containers.ps",
    name: `ps of ${MANY} containers`,
    work: "daemon",
    clients: ALL_CLIENTS,
    prepare: manyContainers,
    command: "ps --all",
    path: "/containers/json?all=1",
    expect: [/listed\d+/g, MANY],
  }),
  query({
    part: "exec.small",
    name: "exec of echo",
    work: "daemon",
    clients: COMMANDS,
    prepare: (side) => side.container("idle"),
    command: "exec idle echo hello",
    expect: [/^hello\n$/g, 1],
  }),
  {
    part: "exec.remote",
    name: "exec of echo, on another node",
    work: "relay",
    clients: ["creel"],
    async run(side, client) {
      const { target, place } = await side.remoteTask();
      const { ms, output } = await side.sh(`$cli exec ${target} echo hello`, client, place);
      assert.equal(output, "hello\n");
      return ms;
    },
  },
];
