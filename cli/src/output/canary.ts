import type { Canary, CanaryOutline } from "@creel/shared/api/canaries";
import { isOpen, shareText, versionRows, waitingLines } from "@creel/shared/canary-texts";
import { printable } from "@creel/shared/client/printable";
import { ago, plural } from "./format.ts";
import { formatTable } from "./text-table.ts";

const HEADINGS = ["SERVICE", "VERSION", "REQUESTS", "ERRORS", "MEDIAN", "P95"];

/** A canary's state, and both versions' figures side by side. */
export function canaryLines(stack: string, number: number, canary: Canary): string[] {
  const { Services, Since } = canary;
  const since = isOpen(canary) && Since ? ` (started ${ago(Since).toLowerCase()})` : "";
  const rows = versionRows(Services).map(({ service, version, requests, errors, median, p95 }) => [
    service,
    version,
    requests,
    errors,
    median,
    p95,
  ]);
  const figures = [
    isOpen(canary) ? "In the last ten minutes:" : "In its last ten minutes:",
    ...formatTable([HEADINGS, ...rows]).split("\n"),
  ];
  const details = [
    ...(canary.ServedPercent === undefined ? [] : figures),
    ...(isOpen(canary) && canary.ShareError ? [canary.ShareError] : []),
    ...(isOpen(canary) ? waitingLines(canary) : []),
    ...linkLines(canary),
  ];
  return [
    `The canary of ${stack}, deployment ${number}, ${shareText(canary)}${since}`,
    ...details.map((line) => `  ${line}`),
  ].map(printable);
}

export function linkLines({ Links = [] }: Canary): string[] {
  return Links.map((link) => `Link to the new version: ${link}`);
}

/** Which services take a share, and which wait for the promotion. */
export function outlineLines(canary: CanaryOutline): string[] {
  return [
    ...canary.Services.map(
      ({ Name, Replicas }) =>
        `${Name} sends ${canary.Percent}% of its visitors to ${plural(Replicas, "replica")} of the new version`,
    ),
    ...waitingLines(canary),
  ];
}
