// Checks that the sites that worked before a migration still respond.

import { type MigratedSite, SiteSearch } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { StepIo } from "../../../base/procedures/procedure.ts";
import { type MigrationProgress, type MigrationRound, runInDocker } from "./work.ts";

/** An application may take minutes to start. A proxy learns of a ready task within seconds. */
const TIMEOUT_MS = { starting: 180_000, refused: 30_000 };

/** Waits for the sites to respond as before, and fails on timeout. */
export async function checkSites(round: MigrationRound, io: StepIo): Promise<MigrationProgress> {
  const { data, procedure, now } = round;
  const broken: MigratedSite[] = [];
  for (const [nodeId, known] of Map.groupBy(data.plan.sites, (site) => site.nodeId)) {
    const { sites } = await runInDocker(round, io, nodeId, {
      $case: "probeSites",
      value: SiteSearch.fromPartial({ known }),
    });
    for (const [i, site] of sites.entries())
      if (!site.served || (site.status >= 400 && site.status !== known[i]?.status)) broken.push(site);
  }
  if (broken.length === 0) return { notes: ["The sites respond as before"] };
  const text = broken.map(({ url, status }) => `${url} (${status || "no response"})`).join(", ");
  const isRefused =
    data.direction === "forward" && broken.some(({ status }) => status >= 400 && status < 500);
  if (now < procedure.stepSince + TIMEOUT_MS[isRefused ? "refused" : "starting"])
    return { waiting: `waiting for ${text}` };
  return {
    failure:
      data.direction === "forward"
        ? `sites that worked on Docker fail on Creel: ${text}. If you expect that, add --no-site-check`
        : `Docker runs the containers with the current data, but sites fail: ${text}`,
  };
}
