import type { Service, ServiceSpec } from "@creel/shared/api/services";
import { withoutDigest } from "@creel/shared/image-reference";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { filterOption, filterQuery } from "../../options/filters.ts";
import {
  formatList,
  type ListOptions,
  type ListView,
  labelFields,
  listOptions,
} from "../../output/listing.ts";
import { compareNatural } from "../../output/natural-order.ts";
import { addressOf } from "../../output/ports.ts";

export function ls(command: Command, bind: Bind): void {
  listOptions(filterOption(command, "id, label, mode, name")).action(
    bind(async ({ client, print }: Context, o: ListOptions & { filter?: string[] }) => {
      const services = await client.call("GET /services", {
        query: { status: true, ...filterQuery(o.filter) },
      });
      services.sort((a, b) => compareNatural(a.Spec.Name, b.Spec.Name));
      for (const line of await formatList(services, serviceView(o), o)) print(line);
    }),
  );
  examples(command, "creel service ls", "creel service ls --format '{{.Name}} {{.Replicas}}'");
}

export function serviceView(o: ListOptions): ListView<Service> {
  return {
    fields: {
      ID: (service) => (o.trunc === false ? service.ID : service.ID.slice(0, 12)),
      Name: (service) => service.Spec.Name,
      Mode: (service) => modeOf(service.Spec),
      Replicas: replicas,
      Image: (service) => {
        const image = service.Spec.TaskTemplate.ContainerSpec.Image;
        return o.trunc === false ? image : withoutDigest(image);
      },
      Ports: (service) =>
        (service.Endpoint.Ports ?? [])
          .map((port) => `${addressOf(port)}:${port.PublishedPort}->${port.TargetPort}/${port.Protocol}`)
          .join(", "),
      ...labelFields<Service>((service) => service.Spec.Labels),
    },
    columns: ["ID", "Name", "Mode", "Replicas", "Image", "Ports"],
  };
}

function modeOf(spec: ServiceSpec): string {
  if (spec.Mode.Global) return "global";
  if (spec.Mode.ReplicatedJob) return "replicated job";
  return spec.Mode.GlobalJob ? "global job" : "replicated";
}

function replicas(service: Service): string {
  const {
    RunningTasks: running = 0,
    DesiredTasks: desired = 0,
    CompletedTasks: done = 0,
  } = service.ServiceStatus ?? {};
  if (service.ServiceStatus?.Asleep) return `${running}/${desired} (asleep)`;
  if (service.ServiceStatus?.Stopped) return `${running}/${desired} (stopped)`;
  const job = service.Spec.Mode.ReplicatedJob;
  if (job) return `${running}/${desired} (${done}/${job.TotalCompletions ?? desired} completed)`;
  return `${running}/${desired}`;
}
