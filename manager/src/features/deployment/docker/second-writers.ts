// Reports containers of Docker that start writing to a service's directory after it was deployed.

import { isDeepStrictEqual } from "node:util";
import type { SecondWriter } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { SECOND_WRITERS } from "@creel/shared/kinds/docker";
import { type DetectedProblem, serviceSubject } from "../../../diagnostics/causes/problem.ts";
import type { Controller } from "../../../orchestration/controllers/controller.ts";
import { occupiesNode, type StoreView, stackOf } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { writerTexts, writtenPaths } from "./guard.ts";
import { surveyNodes } from "./nodes.ts";

const POLL_INTERVAL_MS = 20_000;

const watched = (view: StoreView): Service[] =>
  view.services().filter(({ spec }) => writtenPaths(spec).length > 0);

/** Polls only the nodes whose tasks write to a bind mount. */
export function watchSecondWriters(): Controller {
  let isWatching = false;
  return {
    concerns: ({ services }) => !isWatching && services.size > 0,
    async run({ view, peers, propose, clock, signal }) {
      const services = watched(view());
      isWatching = services.length > 0;
      const stored = view().of(SECOND_WRITERS);
      const found = new Map<string, SecondWriter>();
      const checkService = async (service: Service): Promise<void> => {
        const tasks = view().recordsOfService(service.id).filter(occupiesNode);
        const nodes = [...new Set(tasks.flatMap(({ nodeId }) => view().node(nodeId) ?? []))];
        const query = {
          project: stackOf(service),
          writtenPaths: writtenPaths(service.spec),
          allWriters: true,
        };
        const { byNode, errors } = await surveyNodes(peers, nodes, query, signal);
        for (const each of stored.list())
          if (each.serviceId === service.id && errors.has(each.nodeId)) found.set(each.id, each);
        for (const [nodeId, { writers }] of byNode)
          for (const writer of writers) {
            const id = `${service.id}/${nodeId}/${writer.container}`;
            if (!found.get(id)?.writer.database)
              found.set(id, { id, meta: undefined, serviceId: service.id, nodeId, writer });
          }
      };
      await Promise.all(services.map(checkService));
      const writes = [
        ...stored.list().flatMap(({ id }) => (found.has(id) ? [] : SECOND_WRITERS.remove(id))),
        ...[...found.values()]
          .filter(({ id, writer }) => !isDeepStrictEqual(stored.get(id)?.writer, writer))
          .map((each) => SECOND_WRITERS.put(each)),
      ];
      if (writes.length > 0) await propose([write(writes)]);
      return isWatching ? clock.now() + POLL_INTERVAL_MS : undefined;
    },
  };
}

/** For `creel status` and alerts. */
export function secondWriterProblems(view: StoreView): DetectedProblem[] {
  return view
    .list(SECOND_WRITERS)
    .flatMap(({ id, meta, serviceId, nodeId, writer }): DetectedProblem | [] => {
      const service = view.service(serviceId);
      if (!service) return [];
      return {
        ID: `second-writer/${id}`,
        Kind: "second-writer",
        Severity: writer.running && writer.database ? "critical" : "warning",
        Subject: serviceSubject(service),
        Summary: `${writer.database ? "the database" : "a directory"} of ${service.spec.name} ${writer.running ? "has" : "will get"} a second writer`,
        since: meta.createdAt,
        alertDelay: 0,
        silencedWith: [stackOf(service) ?? service.spec.name],
        causes: () => writerTexts(writer, nodeName(view, nodeId)),
      };
    });
}
