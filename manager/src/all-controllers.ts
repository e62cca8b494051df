import { Alerts } from "./alerts/alerts.ts";
import { VolumeController } from "./backups/operations/volumes.ts";
import type { NamedController } from "./controllers/controller.ts";
import { type Leadership, PathController } from "./paths/controller.ts";
import { AcmeController } from "./sites/acme/controller.ts";
import { clusterCertificates } from "./sites/cluster-certificates.ts";
import { FailureWatch } from "./sites/failure-watch.ts";
import { keptImages } from "./stacks/kept-images.ts";
import { probations } from "./stacks/probation/controller.ts";
import type { ManagerDependencies } from "./startup/dependencies.ts";
import type { Monitor } from "./status/monitor.ts";

/** All controllers: each term of leadership starts with a new set. They do I/O only through the dependencies. */
export function createControllers(
  dependencies: ManagerDependencies,
  monitor: Monitor,
  raft: Leadership,
): NamedController[] {
  return [
    { name: "alerts", controller: new Alerts(() => monitor.health(), dependencies.callWebhook) },
    { name: "paths", controller: new PathController(dependencies.peers, raft) },
    { name: "kept images", controller: keptImages(dependencies.peers) },
    { name: "probations", controller: probations(dependencies.peers) },
    { name: "volume operations", controller: new VolumeController(dependencies.peers) },
    { name: "cluster certificates", controller: clusterCertificates() },
    { name: "site failures", controller: new FailureWatch(dependencies.peers) },
    { name: "acme", controller: new AcmeController(dependencies.web) },
  ];
}
