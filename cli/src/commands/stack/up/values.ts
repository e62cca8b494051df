import type { Values } from "../../../compose/convert/places.ts";
import type { Context } from "../../../context.ts";

/** Values up to this size in all are part of the deployment's request. */
const MAX_INLINE_BYTES = 512 << 10;
const PARALLEL_UPLOADS = 4;

/** Sends the values that do not fit into the deployment's request, and returns the others. */
export async function sendValues(
  { client }: Context,
  values: Values,
  room = MAX_INLINE_BYTES,
): Promise<string[]> {
  const inline: string[] = [];
  const separate: string[] = [];
  for (const data of [...values.values()].sort((a, b) => a.length - b.length)) {
    const Data = data.toString("base64");
    room -= data.length;
    (room >= 0 ? inline : separate).push(Data);
  }
  const upload = (Data: string) =>
    client.call("POST /creel/stacks/:name/values", { params: { name: values.stack }, body: { Data } });
  while (separate.length > 0) await Promise.all(separate.splice(0, PARALLEL_UPLOADS).map(upload));
  return inline;
}
