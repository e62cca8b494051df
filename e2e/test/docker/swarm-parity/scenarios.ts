// What users of `docker service` and `docker stack` do. Each scenario runs on Swarm and on Creel.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../../../src/wait.ts";
import type { Side } from "./side.ts";

export const IMAGE = "parity:latest";
export const NETWORK = "back";
const MONITOR = "--update-monitor 3s";
const CREATE = `service create -q --no-resolve-image --stop-signal KILL ${MONITOR} --entrypoint 'sh -c'`;
const UPDATE = "service update -q --no-resolve-image";
const IDLE = "busybox sleep 3600";
const listening = (...addresses: string[]): string =>
  [...addresses.map((address) => `busybox httpd -p ${address}`), IDLE].join("; ");
/** `--args` splits its value as a shell does. */
const args = (script: string): string => `--args '"${script}"'`;

export async function updates(side: Side): Promise<void> {
  // with the delay, a task that runs briefly before it fails does not start the update of the next one
  await side.step("create", `${CREATE} --name web --replicas 2 --update-delay 2s ${IMAGE} '${IDLE}'`, "web");
  await side.step("scale", "service scale web=3", "web");
  await side.step("label", `${UPDATE} --label-add a=b web`, "web");
  await side.step("update", `${UPDATE} --replicas 2 --env-add A=1 web`, "web");
  await side.step("force", `${UPDATE} --force web`, "web");
  await side.step("crash", `${UPDATE} ${args("exit 3")} web`, "web");
  await side.step("rollback", "service rollback -q web", "web");
  const check = "--health-cmd 'exit 1' --health-interval 1s --health-retries 2";
  await side.step("unhealthy", `${UPDATE} ${check} web`, "web");
  await side.step("repair", `${UPDATE} --no-healthcheck web`, "web");
  await side.step(
    "automatic rollback",
    `${UPDATE} --update-failure-action rollback ${args("exit 3")} web`,
    "web",
  );
  await side.step("scale to zero", "service scale web=0");
  await side.step("cannot start", `${CREATE} --name broken --restart-delay 1s ${IMAGE} 'exit 3'`, "", 45_000);
  await side.ok("service rm web broken");
}

export async function ports(side: Side): Promise<void> {
  const publish = (port: number): string => `-p mode=host,published=${8000 + port},target=${port}`;
  const release = async (name: string, options: string, before: string, after: string): Promise<void> => {
    await side.ok(`${CREATE} --name ${name} ${options} ${IMAGE} '${before}'`);
    await side.step(name, `${UPDATE} ${args(after)} ${name}`);
    const [current] = JSON.parse(await side.ok(`service inspect ${name}`));
    side.observed.set(`${name}: kept`, String(current.Spec.TaskTemplate.ContainerSpec.Args[0] === after));
    await side.ok(`service rm ${name}`);
  };
  const internal = `--network ${NETWORK}`;
  await Promise.all([
    release("shell", `${internal} --mount source=data,target=/data`, listening("5432"), IDLE),
    release(
      "debugger",
      `${publish(80)} ${publish(81)} --health-cmd true --health-interval 1s`,
      listening("80", "81"),
      listening("80"),
    ),
    release("admin", internal, listening("80", "2019"), listening("80", "127.0.0.1:2019")),
    release(
      "metrics",
      publish(82),
      listening("82"),
      `busybox httpd -p 9090; busybox sleep 25; ${listening("82")}`,
    ),
    release("outage", internal, IDLE, "exit 3"),
    release("localhost", publish(83), listening("83"), listening("127.0.0.1:83")),
  ]);
}

export async function jobs(side: Side): Promise<void> {
  await side.step(
    "job",
    `${CREATE.replace(MONITOR, "")} --name job --mode replicated-job ${IMAGE} true`,
    "job",
  );
  await side.step("job to zero", "service scale job=0", "", 30_000);
  await side.step("job from zero", "service scale job=1", "job");
  await side.step("job forced", `${UPDATE} --force job`, "job");
  await side.step("job label", `${UPDATE} --label-add a=b job`, "job");
  await side.ok("service rm job");

  const dir = mkdtempSync(join(tmpdir(), "creel-stack-"));
  try {
    const file = join(dir, "stack.yaml");
    writeFileSync(
      file,
      `services: {migrate: {image: "${IMAGE}", command: [sh, -c, "true"], deploy: {mode: replicated-job}}}`,
    );
    const deploy = `stack deploy -q --detach=false --resolve-image never -c ${file} shop`;
    await side.step("stack", deploy, "shop_migrate");
    const output = await side.step("stack again", deploy, "shop_migrate");
    side.observed.set("stack again: warns", String(/does not run again/.test(output)));
    await side.step("stack rm", "stack rm shop");
  } finally {
    rmSync(dir, { recursive: true });
  }
}

export async function names(side: Side): Promise<void> {
  await side.ok(`${CREATE} --name client --network ${NETWORK} ${IMAGE} '${IDLE}'`);
  const client = await side.container("client", 1);
  for (const mode of ["vip", "dnsrr"]) {
    const check = "--health-cmd 'test -e /ready' --health-interval 1s --health-start-period 1h";
    await side.ok(
      `${CREATE} -d --name ${mode} --replicas 2 --endpoint-mode ${mode} --network ${NETWORK} ${check} ${IMAGE} '${IDLE}'`,
    );
    const tasks = { first: await side.container(mode, 1), second: await side.container(mode, 2) };
    const labels = new Map<string, string>();
    for (const [label, id] of Object.entries(tasks))
      labels.set(await side.ok(`inspect -f {{.NetworkSettings.Networks.${NETWORK}.IPAddress}} ${id}`), label);
    const look = async (ready: number): Promise<void> => {
      await until(`${ready} tasks are ready`, async () => {
        const running = (await side.states(mode)).filter((state) => state === "Running");
        return running.length === ready && (await side.resolve(client, `tasks.${mode}`)).length === ready;
      });
      for (const [asker, id] of Object.entries({ client, ...tasks }))
        for (const name of [mode, `tasks.${mode}`]) {
          const found = (await side.resolve(id, name)).map((address) => labels.get(address) ?? "virtual");
          side.observed.set(`${ready} ready: ${asker} resolves ${name}`, found.sort().join(" ") || "nothing");
        }
    };
    await look(0);
    for (const [i, id] of Object.values(tasks).entries()) {
      await side.ok(`exec ${id} busybox touch /ready`);
      await look(i + 1);
    }
    await side.ok(`service rm ${mode}`);
  }
  await side.ok("service rm client");
}
