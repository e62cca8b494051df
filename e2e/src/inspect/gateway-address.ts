import type { Cli } from "../clients/cli.ts";

/** The address at which a task's node reaches it, which only `network inspect` shows. `id` may be abbreviated. */
export async function gatewayAddress(cli: Cli, id: string): Promise<string> {
  const format = '{{range $id, $c := .Containers}}{{$id}} {{$c.IPv4Address}}{{"\\n"}}{{end}}';
  const listed = await cli.ok("network", "inspect", "-f", format, "creel_gwbridge");
  const address = new RegExp(`^${id}\\w* ([\\d.]+)`, "m").exec(listed)?.[1];
  if (address === undefined) throw new Error(`${id} is not on the gateway bridge: ${listed}`);
  return address;
}
