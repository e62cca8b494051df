// While a manager has a release without deployments, the client changes the objects itself, as that release's did.

import { invalid } from "@creel/shared/errors";
import { NEWER_KEYS } from "../../../compose/convert/compose-only.ts";
import { clusterName } from "../../../compose/convert/names.ts";
import { stackSpecs } from "../../../compose/convert/stack.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { Context } from "../../../context.ts";
import { type WaitOptions, waitFor } from "../../service/wait.ts";
import { dropHostAccess } from "../host-access.ts";
import type { ImageOptions } from "../images.ts";
import { notAManager } from "../no-manager.ts";
import { applyStack } from "./apply.ts";

const UPGRADE = "all managers need release 0.3.0 or newer";

/** The options of `creel up` that count here. */
export type ClientDeployOptions = WaitOptions & ImageOptions & { build?: boolean };

/** Deploys a stack without order, builds, sent files and history. */
export async function deployByClient(
  context: Context,
  name: string,
  stack: LoadedStack,
  named: string[],
  o: ClientDeployOptions & { prune: boolean },
): Promise<void> {
  if (!(await context.client.call("GET /info")).Swarm.ControlAvailable) throw notAManager();
  const services = Object.values(stack.model.services);
  if (named.length > 0) throw invalid(`to deploy single services, ${UPGRADE}`);
  if (o.build || services.some(({ image }) => !image))
    throw invalid(`to build the images of services, ${UPGRADE}`);
  if (services.some(({ volumes_from }) => volumes_from)) throw invalid(`for volumes_from, ${UPGRADE}`);
  const ignored = NEWER_KEYS.filter((key) => services.some((service) => key in service));
  if (ignored.length > 0) context.warn(`Ignoring ${ignored.join(", ")}: for these, ${UPGRADE}`);
  const specs = stackSpecs(name, stack);
  await dropHostAccess(context, specs);
  const spared = stack.inactive.map((key) => clusterName(name, key));
  const { changed, ids } = await applyStack(context, specs, { ...o, spared });
  if (context.planning) return;
  if (!changed) context.print(`Nothing to change in stack ${name}`);
  await waitFor(context, ids, o);
}
