// Steps with Docker's service commands, and with nodes.
import type { Draft, Weighted } from "./draft.ts";

const anyService = (d: Draft): string => d.pick(...d.services, ...[...d.keys].map((key) => `shop_${key}`));

/** Options that are not part of the container. */
function settings(d: Draft): string[] {
  return [
    `--update-order=${d.pick("start-first", "stop-first")}`,
    `--update-parallelism=${d.int(0, 2)}`,
    `--update-failure-action=${d.pick("pause", "rollback", "rollback", "continue")}`,
    `--update-delay=${d.int(1, 3)}s`,
    `--rollback-order=${d.pick("start-first", "stop-first")}`,
  ];
}

export function createService(d: Draft): void {
  const name = `app${d.serial()}`;
  const port = 8000 + d.serial();
  d.services.add(name);
  const mode = d.chance(0.1) ? "--mode=global" : `--replicas=${d.int(1, 5)}`;
  const publish = d.pick("", "", `--publish=${port}:80`, `--publish=mode=host,published=${port},target=80`);
  const options = d.some(
    0.15,
    ...settings(d),
    "--restart-delay=3s",
    "--restart-max-attempts=5",
    "--limit-memory=100M",
    "--placement-pref=spread=node.labels.zone",
    "--placement-pref=spread=node.labels.zone",
    `--constraint=${d.constraint()}`,
    `'--env=WHERE=${d.pick("{{.Node.Hostname}}", '{{index .Node.Labels "zone"}}')}'`,
    mode.includes("global") ? "" : `--replicas-max-per-node=${d.int(2, 3)}`,
  );
  d.creel(
    `service create --name=${name} ${publish.includes("host") ? d.pick("", mode) : mode} ${publish} ${options} app:${d.serial()}`,
  );
}

function changeSetting(d: Draft): void {
  const option = d.pick(
    ...settings(d),
    `--restart-delay=${d.int(1, 4)}s`,
    `--label-add=team=${d.serial()}`,
    `--constraint-add=${d.constraint()}`,
    "--placement-pref-add=spread=node.labels.zone",
    `--replicas=${d.int(1, 5)}`,
  );
  d.creel(`service update ${option} ${anyService(d)}`);
}

function scaleDown(d: Draft): void {
  const [name, replicas] = [anyService(d), d.int(3, 5)];
  // a new node gets either the highest numbers, or no replica
  const joins = d.pick("before", "after", "never");
  if (joins === "before") addWorker(d);
  d.creel(`service scale ${name}=${replicas}`);
  if (joins === "after") addWorker(d);
  d.creel(`service scale ${name}=${d.int(2, replicas - 1)}`);
}

function addWorker(d: Draft): void {
  d.workers++;
  d.add("cluster: add-worker");
}

function goodUpdate(d: Draft): string {
  const change = d.pick(`--image=${d.goodImage()}`, `--env-add=ROUND=${d.serial()}`, "--force");
  return `service update ${change} ${d.some(0.1, ...settings(d), `--replicas=${d.int(1, 5)}`)}`;
}

function badUpdate(d: Draft): string {
  const change = d.chance(0.7) ? `--image=${d.badImage()}` : "--user=nosuch";
  return `service update ${change} ${d.some(0.06, ...settings(d))}`;
}

export const SERVICE_STEPS: Weighted[] = [
  [1, createService],
  [4, (d) => d.creel(`service scale ${anyService(d)}=${d.int(1, 5)}`)],
  [3, scaleDown],
  [3, changeSetting],
  [4, (d) => d.creel(`${goodUpdate(d)} ${anyService(d)}`)],
  [4, (d) => d.creel(`${badUpdate(d)} ${anyService(d)}`)],
  [1, (d) => d.creel(`service rollback ${anyService(d)}`)],
  [2, (d) => d.add(`${d.user()}: api service rewrite ${anyService(d)} ${d.pick("v1.30", "v1.41", "v1.47")}`)],
  [
    1,
    (d) => {
      const name = anyService(d);
      const update = (): string => (d.chance(0.5) ? goodUpdate(d) : badUpdate(d));
      d.add(
        `alice: creel ${update()} ${name} &`,
        `clock: wait ${d.int(0, 8)}s`,
        `bob: creel ${update()} ${name}`,
      );
    },
  ],
];

export function labelZones(d: Draft): void {
  for (let node = 1; node <= d.managers + d.workers; node++)
    if (d.chance(0.8)) d.creel(`node update --label-add=zone=${d.pick("a", "b")} node${node}`);
}

const anyWorker = (d: Draft): string => `node${d.managers + d.int(1, d.workers)}`;

export const NODE_STEPS: Weighted[] = [
  [
    3,
    (d) => {
      const node = d.node();
      d.creel(`node drain ${d.some(0.5, "--wait")} ${node}`);
      if (d.chance(0.85)) d.creel(`node update --availability=active ${node}`);
    },
  ],
  [1, addWorker],
  [
    1,
    (d) => {
      if (d.workers === 0) return;
      const node = anyWorker(d);
      d.add(`${node}: power-off`);
      if (d.chance(0.5)) d.add(`${node}: power-on`);
      else d.creel(`node rm --force ${node}`);
    },
  ],
];
