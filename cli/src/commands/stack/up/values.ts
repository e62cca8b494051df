import type { Values } from "../../../compose/convert/bind-mounts.ts";
import type { Context } from "../../../context.ts";

/** The total size of the values that may be inlined in a deployment request. */
const MAX_INLINE_BYTES = 512 << 10;
/** A budget that even an empty value exceeds. */
export const NO_INLINING = -1;
const PARALLEL_UPLOADS = 4;

/**
 * Uploads the contents of secrets, configs and files that do not fit in the deployment request. Returns the rest in base64, to
 * be inlined.
 */
export async function sendValues(
  { client }: Context,
  values: Values,
  inlineBudget = MAX_INLINE_BYTES,
): Promise<string[]> {
  const inline: string[] = [];
  const separate: string[] = [];
  for (const data of [...values.values()].sort((a, b) => a.length - b.length)) {
    const Data = data.toString("base64");
    inlineBudget -= data.length;
    (inlineBudget >= 0 ? inline : separate).push(Data);
  }
  const upload = (Data: string) =>
    client.call("POST /creel/stacks/:name/values", { params: { name: values.stack }, body: { Data } });
  while (separate.length > 0) await Promise.all(separate.splice(0, PARALLEL_UPLOADS).map(upload));
  return inline;
}
