import { CreelError, isCreelError } from "@creel/shared";
import { STACK_LABEL } from "@creel/shared/stack";
import { callerOf } from "../access/access.ts";
import type { ApiContext } from "../context.ts";
import { sendArchive } from "../http/archive.ts";
import { text } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { checkStack } from "../roles/deployments.ts";
import { Scope } from "../roles/scope.ts";

/** Exports the images that a stack runs, so that another cluster can run the same ones. */
export function stackImageHandlers(rest: RestTable, context: ApiContext): void {
  const { cluster, engine } = context;
  rest.add("GET /creel/stacks/:name/image", "deploy:stack", async (request, reply) => {
    const [stack, image] = [request.params.name, text(request.query, "image")];
    const [view, caller] = [await cluster.view({ linearizable: true }), callerOf(request)];
    if (caller.role !== "admin") checkStack(new Scope(caller, view), stack);
    const isRun = view
      .services()
      .some(({ spec }) => spec.labels[STACK_LABEL] === stack && spec.task?.container?.image === image);
    if (!isRun) throw CreelError.withText("no_such_image", `no service of stack ${stack} runs ${image}`);
    await engine.images.inspect({ ref: image }).catch((error: unknown) => {
      if (!isCreelError(error, "no_such_image")) throw error;
      const hint = "connect to a manager that has it, such as the one that has built it";
      throw CreelError.withText("no_such_image", `this manager does not have ${image}: ${hint}`, error);
    });
    await sendArchive(context, reply, (options) => engine.images.save({ refs: [image] }, options));
  });
}
