import { invalid } from "@creel/shared";
import {
  NodeAddressSchema,
  SwarmInitSchema,
  SwarmJoinSchema,
  SwarmSpecSchema,
  SwarmUnlockSchema,
} from "@creel/shared/api/swarm";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import type { ApiContext } from "../context.ts";
import { flag, integer } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { availabilityOf } from "../map/node.ts";
import { fromSwarmSpec, toSwarm } from "../map/swarm.ts";
import { bodyOf } from "../schema/body.ts";
import { rotateToGivenRoot } from "./initial-root-ca.ts";

const readInit = bodyOf(SwarmInitSchema);
const readAddress = bodyOf(NodeAddressSchema);
const readJoin = bodyOf(SwarmJoinSchema);
const readUnlock = bodyOf(SwarmUnlockSchema);
const readSpec = bodyOf(SwarmSpecSchema);

export function swarmHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster, membership } = context;

  rest.add("GET /swarm", "read:cluster", async () =>
    toSwarm((await cluster.view({ linearizable: true })).cluster()),
  );

  rest.add("POST /swarm/init", "admin:cluster", async (request, reply) => {
    const body = readInit(request.body);
    const spec = fromSwarmSpec({
      ...body.Spec,
      EncryptionConfig: {
        AutoLockManagers: body.AutoLockManagers || body.Spec?.EncryptionConfig?.AutoLockManagers,
      },
    });
    const id = await membership.init({
      ...nodeOptions(body),
      dataPathPort: body.DataPathPort ?? 0,
      defaultAddrPool: body.DefaultAddrPool ?? [],
      subnetSize: body.SubnetSize ?? 0,
      forceNewCluster: body.ForceNewCluster ?? false,
      spec,
    });
    const { SigningCACert, SigningCAKey } = body.Spec?.CAConfig ?? {};
    if ((SigningCACert || SigningCAKey) && !body.ForceNewCluster)
      await rotateToGivenRoot(context, SigningCACert ?? "", SigningCAKey ?? "");
    // Fastify would send a string without JSON encoding
    reply.type("application/json");
    return JSON.stringify(id);
  });

  rest.add("POST /swarm/join", "admin:cluster", async (request, reply) => {
    const body = readJoin(request.body);
    if (!body.RemoteAddrs?.length) {
      throw invalid("at least one RemoteAddr is required to join");
    }
    await membership.join({
      remoteAddrs: body.RemoteAddrs,
      token: body.JoinToken ?? "",
      ...nodeOptions(body),
    });
    return reply.code(200).send();
  });

  rest.add("POST /creel/address", "admin:cluster", async (request) => {
    const body = readAddress(request.body);
    const wanted = {
      advertiseAddr: body.AdvertiseAddr ?? "",
      dataPathAddr: body.DataPathAddr ?? "",
      remoteAddrs: body.RemoteAddrs ?? [],
    };
    if (Object.values(wanted).every(({ length }) => length === 0))
      throw invalid("give an address, an interface or a manager");
    const { addr, isLocal } = await membership.setAddress({
      ...wanted,
      followAddress: body.FollowAddress ?? false,
    });
    return { Addr: addr, IsLocal: isLocal };
  });

  rest.add("POST /swarm/leave", "admin:cluster", async (request, reply) => {
    await membership.leave(flag(request.query, "force"));
    return reply.code(200).send();
  });

  rest.add("POST /swarm/update", "admin:cluster", async (request, reply) => {
    const { query } = request;
    const body = readSpec(request.body);
    const { DefaultAddrPool: subnets, SubnetSize: subnetSize } = body.NetworkConfig ?? {};
    const before = (await cluster.view({ linearizable: true })).cluster();
    await cluster.control(
      ControlRequest.fromPartial({
        kind: {
          $case: "updateCluster",
          value: {
            version: integer(query, "version", 0),
            spec: fromSwarmSpec(body, before.spec),
            addressPool:
              subnets || subnetSize ? { subnets: subnets ?? [], subnetSize: subnetSize ?? 0 } : undefined,
            rotateWorkerToken: flag(query, "rotateWorkerToken"),
            rotateManagerToken: flag(query, "rotateManagerToken"),
            tokenTtl: integer(query, "tokenTTL", 0) * 1000,
            rotateUnlockKey: flag(query, "rotateManagerUnlockKey"),
            signingCaCert: Buffer.from(body.CAConfig?.SigningCACert ?? ""),
            signingCaKey: Buffer.from(body.CAConfig?.SigningCAKey ?? ""),
          },
        },
      }),
    );
    return reply.code(200).send();
  });

  rest.add("GET /swarm/unlockkey", "admin:cluster", async () => ({
    UnlockKey: (await cluster.view({ linearizable: true })).cluster().unlockKey,
  }));

  rest.add("POST /swarm/unlock", "admin:cluster", async (request, reply) => {
    await membership.unlock(readUnlock(request.body).UnlockKey ?? "");
    return reply.code(200).send();
  });
}

/** The node options in an `init` or `join` request. */
function nodeOptions(body: ReturnType<typeof readInit | typeof readJoin>) {
  const availability = availabilityOf(body.Availability || "active");
  if (availability === undefined)
    throw invalid(`invalid Availability: "${body.Availability}": use active, pause or drain`);
  return {
    listenAddr: body.ListenAddr ?? "",
    advertiseAddr: body.AdvertiseAddr ?? "",
    dataPathAddr: body.DataPathAddr ?? "",
    followAddress: body.FollowAddress ?? false,
    availability,
  };
}
