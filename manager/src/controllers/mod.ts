import type { ManagerDependencies } from "../startup/dependencies.ts";
import type { Monitor } from "../status/monitor.ts";
import { AcmeController } from "./acme/controller.ts";
import { Alerts } from "./alerts/alerts.ts";
import { clusterCertificates } from "./cluster-certificates.ts";
import type { NamedController } from "./controller.ts";
import { keptImages } from "./kept-images/kept-images.ts";
import { VolumeController } from "./volumes/volumes.ts";

/** All controllers: each term of leadership starts with a new set. They do I/O only through the dependencies. */
export function createControllers(dependencies: ManagerDependencies, monitor: Monitor): NamedController[] {
  return [
    { name: "alerts", controller: new Alerts(() => monitor.health(), dependencies.callWebhook) },
    { name: "kept images", controller: keptImages(dependencies.peers) },
    { name: "volume operations", controller: new VolumeController(dependencies.peers) },
    { name: "cluster certificates", controller: clusterCertificates() },
    { name: "acme", controller: new AcmeController(dependencies.web) },
  ];
}
