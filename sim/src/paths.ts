import { type NodePathsServer, NodePathsService } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Environment } from "./environment.ts";
import type { SimulatedServer } from "./rpc.ts";

/** How long the engine remembers a node's unanswered pings: `LATELY` in creel-net. */
export const LATELY_MS = 4_000;
const MTU = 1450;
/** How long a node probes an unresponsive path. */
const TRY_MS = 3_000;

/** Serves the leader's requests to probe this machine's paths to the others, on the simulated network. */
export function servePaths(
  server: SimulatedServer,
  { network, rpc }: Environment,
  isConnected: () => boolean,
): void {
  const { machine, clock } = server.process;
  const service: NodePathsServer = {
    clock: (_, done) => done(null, { now: Math.round(clock.now()) }),
    session: (_, done) => done(null, { connected: isConnected() }),
    try({ request }, done) {
      const unreachable = request.addrs.filter((addr) => !rpc.accepts(machine, addr));
      const overlay = network.machines
        .filter((other) => other !== machine)
        .map((other) => ({
          dataPathAddr: network.dataPathOf(other),
          mtu: MTU,
          passed: network.carriesOverlay(machine, other) ? MTU : 0,
          wasSilent: network.wasOverlayClosed(machine, other, LATELY_MS),
        }));
      const hasFault = unreachable.length > 0 || overlay.some(({ passed }) => passed === 0);
      clock.after(hasFault ? TRY_MS : network.delay(), () =>
        done(null, {
          unreachable,
          overlay,
          encrypted: [],
          proxyBlocked: [],
          addresses: [],
          behindNat: false,
          now: clock.now(),
        }),
      );
    },
  };
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodePathsService, service, { clock: managers, session: managers, try: managers });
}
