import type { Capability } from "@creel/shared/gen/moby/buildkit/v1/frontend/gateway.ts";

/** What LLBBridge can do. Clients refuse everything that is not listed, and name it. */
const FRONTEND = [
  "solve.base",
  "return",
  "returnmap",
  "readfile",
  "readdir",
  "statfile",
  "proto.refarray",
  "reference.output",
  "frontend.inputs",
  "frontend.caps",
  "gateway.evaluate",
  "gateway.solve.evaluate",
];

/** What definitions in LLB may have: files from URLs, and archives that are unpacked. Clients also look for other features here. */
const LLB = [
  "source.http",
  "source.http.checksum",
  "source.git",
  "source.git.fullurl",
  "source.git.keepgitdir",
  "source.git.subdir",
  "source.git.checksum",
  "source.git.skipsubmodules",
  "file.base",
  "constraints",
  "platform",
  "meta.description",
  "exporter.multiple",
  "gc.freespacefilter",
  "source.policy.session",
];

const enabled = (id: string): Capability => ({ id, enabled: true });

export const frontendCapabilities: Capability[] = FRONTEND.map(enabled);
export const llbCapabilities: Capability[] = LLB.map(enabled);
