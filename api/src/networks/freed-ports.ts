import { elapsed, sleep } from "@creel/shared";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";

/** Nodes report their listening ports every 5 s. */
const REPORT_MS = 8_000;
const POLL_MS = 200;

/**
 * Waits for the nodes' next report if a newly published port seems to be in use: its process may have just
 * exited.
 */
export async function awaitFreedPorts({ cluster, clock }: ApiContext, specs: ServiceSpec[]): Promise<void> {
  const wanted = specs.flatMap(ingressPorts);
  if (wanted.length === 0) return;
  const end = elapsed(clock) + REPORT_MS;
  while (isAnyTaken(await cluster.view(), wanted) && elapsed(clock) < end) await sleep(clock, POLL_MS);
}

function ingressPorts({ endpoint }: ServiceSpec): string[] {
  return (endpoint?.ports ?? [])
    .filter(({ publishMode }) => publishMode !== "host")
    .map(({ publishedPort, protocol }) => `${publishedPort}/${protocol || "tcp"}`);
}

function isAnyTaken(view: ClusterView, wanted: string[]): boolean {
  return view
    .nodes()
    .flatMap(({ description }) => description?.listeners ?? [])
    .filter(({ address, program }) => address === "" && program !== "creel-proxy")
    .map(({ port, protocol }) => `${port}/${protocol}`)
    .some(
      (port) =>
        wanted.includes(port) && !view.services().some(({ spec }) => ingressPorts(spec).includes(port)),
    );
}
