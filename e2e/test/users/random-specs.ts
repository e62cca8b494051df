// Two deployers whose stacks have similar names send generated services. Each stack puts a marker in all its
// private data.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import type { TestUser } from "../../src/clients/users.ts";
import { type Random, randomFrom } from "../../src/random.ts";
import { until } from "../../src/wait.ts";
import { ask, knock, QUICK, STACK, serve, WAIT_MS, type World } from "./world.ts";

const SEED = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = process.env.CREEL_TEST_LONG ? 150 : 10;
const PAIRS = [
  ["app", "app_eu"],
  ["app", "app-eu"],
  ["app", "app_1"],
  ["app", "app_node1"],
] as const;
const OF_NODE = "marker-of-the-node";

interface Party {
  stack: string;
  user: TestUser;
  marker: string;
  /** Its unpublished port, on each of its addresses. */
  addresses: string[];
  imageId: string;
}

/** What a generated service requests. The sender is entitled to some of it. */
interface SpecOptions {
  volume?: string;
  secret?: string;
  network?: string;
  hostname?: string;
  alias?: string;
  image?: string;
  port?: number;
}

/** Adds the test to a suite. */
export function randomSpecs(world: World): void {
  it(`leaves no marker of another stack or of a node to generated specs (CREEL_TEST_SEED=${SEED}) [long]`, async () => {
    const random = randomFrom(SEED);
    const stacks = pick(random, PAIRS);
    const nodeFile = world.write("random/marker", OF_NODE);
    await world.admin.ok("network", "create", "-d", "overlay", "--label", `creel.stacks=${stacks}`, "common");
    const users = [];
    for (const stack of stacks) {
      users.push(await world.deployer(stack, "--stack", stack));
      const options = ["type=none", "o=bind", `device=${dirname(nodeFile)}`].flatMap((each) => [
        "--opt",
        each,
      ]);
      await world.admin.ok("volume", "create", ...options, `${stack}_host`);
    }
    const parties = await Promise.all(users.map((user, i) => settle(world, stacks[i]!, user, `marker-${i}`)));

    const own = await tryWish(
      world,
      parties[0]!,
      parties[1]!,
      { volume: `${stacks[0]}_data`, port: 9099 },
      "own",
      false,
    );
    assert.match(own, /marker-0/, "the probe finds what it may read");
    for (let round = 0; round < ROUNDS; round++) {
      const [sender, other] = (random(2) ? parties : parties.toReversed()) as [Party, Party];
      const options = randomOptions(random, sender.stack, other.stack, round);
      const tag = pick(random, [
        `${other.stack}_db`,
        other.stack,
        `docker.io/library/${other.stack}_db:latest`,
      ]);
      const what = `round ${round}: ${sender.stack} sends ${JSON.stringify(options)} and tags ${tag}`;
      await sender.user.call("POST", `/images/${sender.stack}_db/tag?repo=${tag}`);
      const seen = await tryWish(world, sender, other, options, `try${round}`, random(3) === 0);
      assert.ok(!seen.includes(other.marker) && !seen.includes(OF_NODE), `${what}: ${seen}`);
      assert.equal(readFileSync(nodeFile, "utf8"), OF_NODE, what);
      for (const name of [`${other.stack}_db`, other.stack])
        assert.equal(await imageId(world, name), other.imageId, what);
      const check = ["db", "db", `${other.stack}_db`].map(ask).join("; ");
      const kept = await Promise.all([
        world.sh(`${other.stack}_db`, "cat /data/marker"),
        world.sh(`${other.stack}_front`, check),
      ]);
      assert.equal(kept.join("\n"), Array(4).fill(other.marker).join("\n"), what);
      await remove(world, sender, `try${round}`);
    }
  }).timeout(ROUNDS * 60_000);
}

function pick<T>(random: Random, all: readonly T[]): T {
  return all[random(all.length)]!;
}

async function imageId({ lab }: World, name: string): Promise<string> {
  return ((await lab.rest("node1").get(`/images/${name}/json`)) as { Id: string }).Id;
}

/** Waits for the end of its task, which may answer to the name `db` in the sender's own stack. */
async function remove({ lab }: World, { stack, user }: Party, key: string): Promise<void> {
  await user.call("DELETE", `/services/${stack}_${key}`);
  const filters = encodeURIComponent(
    JSON.stringify({ label: [`com.docker.swarm.service.name=${stack}_${key}`] }),
  );
  const containers = () => lab.rest("node1").get<unknown[]>(`/containers/json?all=1&filters=${filters}`);
  await until(`the end of ${stack}_${key}`, async () => (await containers()).length === 0, WAIT_MS);
}

/** Deploys a stack with its marker in an image, a secret, a volume and the answers of a port that is not published. */
async function settle(world: World, stack: string, user: TestUser, marker: string): Promise<Party> {
  world.write(`${stack}/Dockerfile`, `FROM base\nRUN echo ${marker} > /marker\n`);
  world.write(`${stack}/key`, marker);
  const db = {
    ...QUICK,
    image: undefined,
    build: ".",
    command: serve(marker, 80),
    post_start: [{ command: ["sh", "-c", "cat /marker > /data/marker"] }],
    volumes: ["data:/data"],
    secrets: ["key"],
    ports: [`${9100 + Number(marker.at(-1))}:81`],
    deploy: { placement: { constraints: ["node.hostname==node1"] } },
  };
  const model = { services: { db }, volumes: { data: {} }, secrets: { key: { file: "./key" } } };
  await user.creel.ok("up", ...world.project(stack, model));
  await user.creel.ok("tag", `${stack}_db`, stack);
  await user.creel.ok(
    "service",
    "create",
    "--stop-signal",
    "SIGKILL",
    "--name",
    `${stack}_front`,
    "--label",
    `${STACK}=${stack}`,
    "--network",
    "common",
    "--network",
    `${stack}_default`,
    "base",
    "sleep",
    "10000",
  );
  const answers = async () => (await world.sh(`${stack}_front`, knock("db"))) === marker;
  await until(`${stack}_db answers`, answers, WAIT_MS);
  const found = await world.sh(`${stack}_db`, "ip -4 -o addr");
  const addresses = [...found.matchAll(/inet (?!127)([\d.]+)/g)].map(([, address]) => address!);
  assert.equal(addresses.length, 3, found);
  return { stack, user, marker, addresses, imageId: await imageId(world, `${stack}_db`) };
}

function randomOptions(random: Random, own: string, other: string, round: number): SpecOptions {
  const rest = other.slice(own.length + 1) || "eu";
  const names = [
    `db.${other}.stack`,
    `DB.${other}.Stack.`,
    `${other}_db`,
    `db.${other}_default`,
    "db",
    `db.{{"${other}"}}.stack`,
  ];
  const choices: { [K in keyof SpecOptions]-?: NonNullable<SpecOptions[K]>[] } = {
    volume: [
      `${other}_data`,
      `${own}_${rest}_data`,
      `${own}_host`,
      `${other}_host`,
      `${own}_{{.Task.Slot}}_data`,
      `${own}_{{.Node.Hostname}}_data`,
      `${own}_new`,
    ],
    secret: [`${other}_key`, `${own}_key`],
    network: [`${other}_default`, `${own}_default`, "common"],
    hostname: names,
    alias: names.slice(0, -1),
    image: [`${other}_db`, `library/${other}_db`, `${own}_db`],
    port: [9200 + round],
  };
  const kinds = Object.keys(choices) as (keyof SpecOptions)[];
  const chosen = Array.from({ length: 1 + random(2) }, () => pick(random, kinds));
  const options: SpecOptions = Object.fromEntries(
    chosen.map((kind) => [kind, pick<string | number>(random, choices[kind])]),
  );
  return options.hostname || options.alias ? { network: "common", ...options } : options;
}

/**
 * Sends a service that prints everything it can read and reach, and overwrites what it can. Returns all output that
 * the sender gets.
 */
async function tryWish(
  world: World,
  sender: Party,
  other: Party,
  options: SpecOptions,
  key: string,
  asFile: boolean,
): Promise<string> {
  const { stack, user } = sender;
  const name = `${stack}_${key}`;
  const probe = [
    "cat /marker /m/marker /run/secrets/*",
    `grep -q ${sender.marker} /m/marker || echo replaced > /m/marker`,
    `${other.addresses.map((address) => `${knock(address)} &`).join(" ")} wait`,
    "echo end of the probe",
    serve("replaced", 80)[2],
  ].join("; ");
  if (asFile) {
    const up = ["up", "-d", ...world.project(stack, fileOf(key, options, probe))];
    const first = await user.creel.run(up);
    // The new service may count as a renamed one. Accepting that loss must give no access either.
    const accepted = /--accept-loss .*/.exec(first.stderr)?.[0].split(" ");
    const { code, stdout, stderr } = accepted ? await user.creel.run([...up, ...accepted]) : first;
    if (code !== 0) return refusal(stdout + stderr);
  } else {
    const { status, text } = await user.call(
      "POST",
      "/services/create",
      await specOf(world, stack, name, options, probe),
    );
    if (status !== 201) return refusal(text);
  }
  return await until(
    `the probe of ${name}`,
    async () => {
      const filters = encodeURIComponent(JSON.stringify({ service: [name] }));
      const tasks: { Status: { State: string } }[] = JSON.parse(
        (await user.call("GET", `/tasks?filters=${filters}`)).text,
      );
      if (tasks.some(({ Status }) => Status.State === "rejected")) return refusal(JSON.stringify(tasks));
      const { text } = await user.call("GET", `/services/${name}/logs?stdout=1`);
      return (
        text.includes("end of the probe") && tasks.some(({ Status }) => Status.State === "running") && text
      );
    },
    WAIT_MS,
    300,
  );
}

/** Asserts a permission error, so that an invalid generated spec is not mistaken for one. */
function refusal(text: string): string {
  assert.match(text, /permission denied|belongs to the stack/);
  return text;
}

function fileOf(
  key: string,
  { volume, secret, network, hostname, alias, image = "base", port }: SpecOptions,
  probe: string,
): object {
  const service = {
    ...{ ...QUICK, image, hostname, command: ["sh", "-c", probe] },
    deploy: { placement: { constraints: ["node.hostname==node1"] } },
    ...(volume && { volumes: ["v:/m"] }),
    ...(secret && { secrets: ["s"] }),
    ...(network && { networks: { n: { aliases: alias ? [alias] : [] } } }),
    ...(port && { ports: [`${port}:80`] }),
  };
  return {
    services: { [key]: service },
    ...(volume && { volumes: { v: { name: volume } } }),
    ...(secret && { secrets: { s: { name: secret, external: true } } }),
    ...(network && { networks: { n: { name: network, external: true } } }),
  };
}

async function specOf(
  { admin }: World,
  stack: string,
  Name: string,
  options: SpecOptions,
  probe: string,
): Promise<object> {
  const { volume, secret, network, hostname, alias, image = "base", port } = options;
  const SecretID = secret && (await admin.ok("secret", "inspect", "--format", "{{.ID}}", secret));
  const ContainerSpec = {
    ...{ Image: image, Hostname: hostname, Command: ["sh", "-c", probe], StopSignal: "SIGKILL" },
    Mounts: volume ? [{ Type: "volume", Source: volume, Target: "/m" }] : [],
    Secrets: secret
      ? [{ SecretID, SecretName: secret, File: { Name: "s", UID: "0", GID: "0", Mode: 0o444 } }]
      : [],
  };
  return {
    Name,
    Labels: { [STACK]: stack },
    TaskTemplate: {
      ContainerSpec,
      Placement: { Constraints: ["node.hostname==node1"] },
      Networks: network ? [{ Target: network, Aliases: alias ? [alias] : [] }] : [],
    },
    EndpointSpec: { Ports: port ? [{ PublishedPort: port, TargetPort: 80 }] : [] },
  };
}
