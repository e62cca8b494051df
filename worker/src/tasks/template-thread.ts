// The worker thread that expands the templates of tasks. Other modules import only its types.
import type { AssignedData } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { TemplateContext } from "@creel/shared/task-template";
import { serveJobs } from "@creel/shared/thread";
import { type Expanded, expandTemplates } from "./templates.ts";

const jobs = {
  expand: (context: TemplateContext, values: AssignedData[]): Expanded =>
    expandTemplates(context, {
      get: ({ id, revision }) => values.find(({ key }) => key?.id === id && key.revision === revision),
    }),
};
export type TemplateJobs = typeof jobs;

serveJobs(jobs);
