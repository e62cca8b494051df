import type { Capability } from "@creel/shared/gen/moby/buildkit/v1/frontend/gateway.ts";

/** LLBBridge's capabilities. Clients fail with an error that names any capability that is not listed. */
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

/**
 * The supported LLB capabilities: remote files, and unpacking archives. Clients also look up other features
 * in this list.
 */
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
