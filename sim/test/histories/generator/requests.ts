// Steps in which two requests race, or the leader crashes during one.
import type { Draft, Weighted } from "./draft.ts";

function create(d: Draft, options = "", name = `app${d.serial()}`): string {
  return `creel service create --detach --name=${name} --label=r${d.serial()}=1 ${options} app:1`;
}

function update(d: Draft, service: string, options = ""): string {
  return `creel service update --detach --label-add=r${d.serial()}=1 ${options} ${service}`;
}

function race(d: Draft, ...pair: [string, string]): void {
  const [first, second] = d.chance(0.5) ? pair : pair.reverse();
  d.add(`alice: ${first} &`, `clock: wait ${d.int(0, 6)}ms`, `bob: ${second}`);
}

function removeWhileUsed(d: Draft): void {
  const kind = d.pick("network", "network", "secret", "config");
  const name = `${kind}${d.serial()}`;
  if (kind === "network") d.creel(`network create --driver=overlay ${name}`);
  else d.add(`alice: api ${kind} create ${name}`);
  const use = d.chance(0.6)
    ? create(d, `--${kind}=${name}`)
    : update(d, d.pick(...d.services), `--${kind}-add=${name}`);
  race(d, use, `creel ${kind} rm ${name}`);
}

function claimTwice(d: Draft): void {
  const [name, publish] = [`name${d.serial()}`, `${9000 + d.serial()}:80`];
  const service = d.pick(...d.services);
  const network = `creel network create --driver=overlay ${name}`;
  const pair = d.pick<[string, string]>(
    [create(d, "", name), create(d, "", name)],
    [network, network],
    [`api secret create ${name}`, `api secret create ${name}`],
    [create(d, `--publish=${publish}`), update(d, service, `--publish-add=${publish}`)],
    [update(d, service), update(d, service)],
    [update(d, service), `creel service scale --detach ${service}=${d.int(1, 4)}`],
  );
  race(d, ...pair);
}

function crashLeader(d: Draft): void {
  const service = d.pick(...d.services);
  const isDeployment = d.chance(0.2);
  if (isDeployment) d.add(`alice: edit web image=app:${d.serial()}`);
  const request = isDeployment
    ? "creel up --detach"
    : d.pick(
        create(d),
        update(d, service),
        `creel service update --detach --force ${service}`,
        `creel service scale --detach ${service}=${d.int(1, 4)}`,
        `creel network create --driver=overlay net${d.serial()}`,
      );
  if (d.chance(0.8))
    d.add(`${d.user()}: ${request} &`, `clock: wait ${d.int(1, isDeployment ? 30 : 14)}ms`, "leader: crash");
  else d.add("leader: crash &", `clock: wait ${d.int(0, 2_000)}ms`, `${d.user()}: ${request}`);
}

export const REQUEST_STEPS: Weighted[] = [
  [3, removeWhileUsed],
  [2, claimTwice],
  [4, crashLeader],
];
