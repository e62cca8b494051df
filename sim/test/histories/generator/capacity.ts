// Steps with a stack whose reservations nearly fill the nodes.
import type { Draft } from "./draft.ts";

const RESERVATION = "deploy.resources.reservations.memory";

/** Names decide the order in which `up` creates services. */
function newName(d: Draft): string {
  return `${String.fromCharCode(d.int(97, 122))}${d.serial()}`;
}

/** Deploys such a stack under two sets of names. Then replicas wait for room, while others crash and nodes reboot. */
export function fillNodes(d: Draft): void {
  const drawn = Array.from({ length: d.int(3, 5) }, (_, i) => ({
    key: newName(d),
    weight: d.int(2, 9),
    replicas: i === 0 ? 1 : d.pick(1, 1, 2, 3),
  }));
  const total = drawn.reduce((sum, { weight, replicas }) => sum + weight * replicas, 0);
  const megabytes = d.memory.reduce((sum, each) => sum + each) * d.int(600, 900);
  for (const [i, { key, weight, replicas }] of drawn.entries()) {
    const size = Math.min(Math.floor((megabytes * weight) / total), Math.max(...d.memory) * 900);
    const more =
      i === 0 ? "volumes=store:/data" : d.some(0.3, `depends_on=${d.pick(...drawn.slice(0, i)).key}`);
    d.add(
      `alice: edit ${key} image=app:${d.serial()} ${RESERVATION}=${size}M deploy.replicas=${replicas} ${more}`,
    );
  }
  d.add("alice: creel up", "alice: creel down --volumes --yes");
  const keys = drawn.map(({ key }) => {
    const next = newName(d);
    d.add(`alice: rename ${key} ${next}`);
    return next;
  });
  d.add("alice: creel up");
  const queue = `queue${d.serial()}`;
  d.creel(
    `service create --detach --name=${queue} --replicas=20 --reserve-memory=${d.int(8, 15)}00M app:${d.serial()}`,
  );
  for (let count = 3; count > 0; count--) {
    const worker = `node${d.managers + d.int(1, d.memory.length - d.managers)}`;
    d.draw([
      [3, () => d.add(`cluster: kill shop_${d.pick(...keys, keys[0])}`)],
      [1, () => d.creel(`service restart shop_${d.pick(...keys)}`)],
      [2, () => d.add(`${worker}: power-off`, `${worker}: power-on`)],
    ]);
  }
}
