// Runs the commands that release services on a simulated cluster.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { unary } from "@creel/shared";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { NodeStacksService, PathList } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ResolveReply, type ResolveRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { unavailableEngine } from "../../api/test/support.ts";
import type { DefineCommand } from "../../cli/src/command.ts";
import { update as updateNode } from "../../cli/src/commands/node/nodes.ts";
import { create, update } from "../../cli/src/commands/service/services.ts";
import { up } from "../../cli/src/commands/stack/up/command.ts";
import { Exit } from "../../cli/src/error.ts";
import { VolumeSteps } from "../src/volume-steps.ts";
import type { World } from "../src/world.ts";
import { runCommand, type Surroundings } from "./commands.ts";

const COMMANDS: Record<string, DefineCommand> = {
  "service create": create,
  "service update": update,
  "node update": updateNode,
  "stack up": up,
};
const digestOf = (ref: string) => `sha256:${createHash("sha256").update(ref.split("@")[0]!).digest("hex")}`;
const images = {
  resolve: async ({ ref }: ResolveRequest) =>
    ResolveReply.fromPartial({ digest: digestOf(ref), imageIds: [digestOf(ref)] }),
};
const surroundings: Surroundings = {
  engine: Object.create(unavailableEngine, {
    images: { value: images },
    networks: { value: { list: async () => ({ networks: [] }) } },
  }),
  findImages: async () => ({ found: [], silent: [] }),
};

/** Adds the parts of a node that `creel up` calls. Call it before the world is set up. */
export function allowDeployments(world: World): void {
  new VolumeSteps(world);
  const { onListen } = world.rpc;
  world.rpc.onListen = (server) => {
    onListen?.(server);
    const roles = [NodeRole.NODE_ROLE_MANAGER];
    const handlers = {
      findPaths: unary(async () => PathList.fromPartial({})),
      keepImages: unary(async () => ({ missing: [] })),
    };
    server.add(NodeStacksService, handlers, { findPaths: roles, keepImages: roles });
  };
}

/** Runs a command line on the first machine. */
export async function runRelease(world: World, line: string): Promise<{ status: number; output: string }> {
  const [noun, verb, ...args] = line.split(/ +/);
  const lines: string[] = [];
  const status = runCommand(
    world,
    world.machines[0]!,
    COMMANDS[`${noun} ${verb}`]!,
    args,
    surroundings,
    lines,
  ).then(
    () => 0,
    (error) => {
      if (!(error instanceof Exit)) throw error;
      lines.push(error.message);
      return 1;
    },
  );
  return {
    status:
      (await world.waitFor(status, 3_600_000)) ??
      assert.fail(world.failure ?? `the command did not end:\n${lines.join("\n")}`),
    output: lines.join("\n"),
  };
}
