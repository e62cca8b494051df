import { invalid } from "@creel/shared";
import type { ApiContext } from "../context.ts";
import type { RestTable } from "../http/rest-table.ts";
import { findService } from "../map/find.ts";

/** Jobs with their schedules and last runs. */
export function jobHandlers(rest: RestTable, { cluster }: ApiContext): void {
  const serviceNamed = async (name: string) => findService(await cluster.view({ linearizable: true }), name);

  rest.add("GET /creel/jobs", "read:job", async () => (await cluster.requireManager()).features.jobs.list());

  rest.add("GET /creel/jobs/:id", "read:job", async ({ params }) => {
    const { id, spec } = await serviceNamed(params.id);
    const job = (await (await cluster.requireManager()).features.jobs.list()).find(({ ID }) => ID === id);
    if (!job) throw invalid(`service ${spec?.name} is not a job`);
    return job;
  });

  rest.add("POST /creel/jobs/:id/run", "deploy:job", async ({ params }) => {
    const { id } = await cluster.control({
      kind: { $case: "runJob", value: (await serviceNamed(params.id)).id },
    });
    return { Iteration: Number(id) };
  });

  for (const route of ["POST /creel/jobs/:id/pause", "POST /creel/jobs/:id/resume"] as const)
    rest.add(route, "deploy:job", async ({ params }, reply) => {
      const value = { id: (await serviceNamed(params.id)).id, paused: route.endsWith("pause") };
      await cluster.control({ kind: { $case: "pauseJob", value } });
      return reply.code(204).send();
    });
}
