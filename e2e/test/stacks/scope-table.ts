// Every command of `creel` is in one of these lists. scope.test.ts fails for one that is in none.

/** They change nothing. */
export const READING =
  `__complete, audit, completion, deploy, rollback, diff, doctor, events, export, help, history, images, info,
  inspect, logs, port, ps, save, search, stats, status, top, version, wait, ls, alert ls, backup ls, backup status, config inspect,
  config ls, env ls, job history, job logs, job ls, network inspect, network ls, operation ls, operation wait, plan *, preview ls,
  preview settings, route ca, route convert, route logs, route ls, route settings, secret inspect, secret ls, service inspect,
  service logs, service ls, service ps, service stats, stack config, stack history, stack logs, stack ls, stack ps, stack services,
  system df, system events, system info, volume inspect, volume ls, why *`.split(/,\s+/);

/** They are about the client, images, nodes or the cluster's settings. An environment only selects their cluster. */
export const UNSCOPED =
  `build, dashboard, import, init, load, login, logout, pull, push, rmi, tag, alert add, alert rm, alert test,
  backup init, backup password, backup prune, backup update, builder *, cluster *, context *, image *, node *, plugin *,
  preview update, failover *, route dns *, swarm *, system dial-stdio, user *`.split(/,\s+/);

const REFUSED = /does not belong to|has no service|is the stack|leave out/;

/**
 * Command lines in the order in which they run, each with its error if it must fail. Short names are those that production has
 * too. CONTAINER, SECRET and OPERATION stand for ids of production, and HOST for the environment's own host.
 */
export const CHANGING: [line: string, error?: RegExp][] = [
  ["env set --from-file values"],
  ["env rm COLOR"],
  ["up -q --probation 0s web nightly"],
  ["stack deploy -c compose.yaml shop", REFUSED],
  ["volume cp values uploads:/file"],
  ["cp values web:/uploads/file"],
  ["exec web touch /uploads/exec"],
  ["stack exec web touch /uploads/stack-exec"],
  ["stack run -T web touch /uploads/stack-run"],
  ["stack run -T -v spare:/s web touch /s/x", REFUSED],
  ["stack run -T -v shop_dump:/s web touch /s/x", REFUSED],
  ["run --rm --network none -v uploads:/u busybox touch /u/run"],
  ["create --volumes-from CONTAINER busybox", REFUSED],
  ["port-forward shop_web 80", REFUSED],
  ...[
    "attach",
    "commit",
    "kill",
    "pause",
    "unpause",
    "restart",
    "rm -f",
    "start",
    "stop",
    "update --cpus 1",
  ].map((command): [string, RegExp] => [`${command} CONTAINER`, REFUSED]),
  ["rename CONTAINER other", REFUSED],
  ["network connect back CONTAINER", REFUSED],
  ["network disconnect back CONTAINER", REFUSED],
  ["backup run uploads"],
  ["backup verify uploads"],
  ["backup restore uploads"],
  ["backup restore uploads --to spare"],
  ["backup undo uploads"],
  ["operation cancel OPERATION", REFUSED],
  ["volume move uploads", /no node can get volume shop-\S+_uploads/],
  ["volume adopt uploads node1"],
  ["job run nightly"],
  ["job pause shop_nightly", REFUSED],
  ["job resume shop_nightly", REFUSED],
  ["route maintenance on HOST"],
  ["route maintenance on shop.internal", REFUSED],
  ["route renew shop.internal", REFUSED],
  ["alert silence"],
  ["alert silence shop", REFUSED],
  ["service restart -d web"],
  ["stack restart -d web"],
  ["scale -d web=0"],
  ["service scale -d shop_web=0", REFUSED],
  ["secret rotate api_key --from values"],
  ["secret rotate SECRET --from values", REFUSED],
  ["secret update --label-add a=b api_key"],
  ["config rotate settings --from values"],
  ["config update --label-add a=b settings"],
  ["service update -d --mount-add src=uploads,dst=/again web"],
  ["service rollback -d web"],
  [
    "service create -d --name extra --replicas 0 --secret api_key --network back --mount src=uploads,dst=/u busybox",
  ],
  ["service rm extra"],
  ["secret create spare values"],
  ["secret rm spare"],
  ["config create spare values"],
  ["config rm spare"],
  ["network create -d overlay spare"],
  ["network rm spare"],
  ["volume create spare"],
  ["volume rm spare"],
  ["container prune -f"],
  ["network prune -f"],
  ["volume prune -af"],
  ["system prune -f", /for the whole node/],
  ["stack rollback shop", REFUSED],
  ["stack cancel shop", REFUSED],
  ["stack rm shop", REFUSED],
  ["preview rm shop", REFUSED],
  ["volume create by-hand"],
  ["down -v --yes"],
];
