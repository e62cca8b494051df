import type { CreateContainer } from "@creel/shared/api/container-config";

const quoted = (text: string) => `"${text.replace(/["\\$]/g, "\\$&")}"`;

function healthcheck(check: NonNullable<CreateContainer["Healthcheck"]>): string[] {
  const [kind, ...command] = check.Test ?? [];
  if (kind === undefined) return [];
  if (kind === "NONE") return ["HEALTHCHECK NONE"];
  const options = [
    ["interval", check.Interval],
    ["timeout", check.Timeout],
    ["start-period", check.StartPeriod],
    ["start-interval", check.StartInterval],
  ].flatMap(([name, nanos]) => (nanos ? [`--${name}=${nanos}ns`] : []));
  if (check.Retries) options.push(`--retries=${check.Retries}`);
  const text = kind === "CMD-SHELL" ? command.join(" ") : JSON.stringify(command);
  return [["HEALTHCHECK", ...options, "CMD", text].join(" ")];
}

/** The Dockerfile instructions that apply the configuration sent with a commit. */
export function toDockerfileInstructions(config: CreateContainer): string[] {
  const pair = (entry: string): string => {
    const at = entry.indexOf("=");
    return `ENV ${entry.slice(0, at)}=${quoted(entry.slice(at + 1))}`;
  };
  return [
    ...(config.Env ?? []).filter((entry) => entry.indexOf("=") > 0).map(pair),
    ...Object.entries(config.Labels ?? {}).map(([name, value]) => `LABEL ${quoted(name)}=${quoted(value)}`),
    ...Object.keys(config.ExposedPorts ?? {}).map((port) => `EXPOSE ${port}`),
    ...Object.keys(config.Volumes ?? {}).map((path) => `VOLUME ${JSON.stringify([path])}`),
    ...(config.User ? [`USER ${quoted(config.User)}`] : []),
    ...(config.WorkingDir ? [`WORKDIR ${quoted(config.WorkingDir)}`] : []),
    ...(config.Healthcheck ? healthcheck(config.Healthcheck) : []),
    ...(config.OnBuild ?? []).map((instruction) => `ONBUILD ${instruction}`),
    ...(config.StopSignal ? [`STOPSIGNAL ${config.StopSignal}`] : []),
    ...(config.Entrypoint?.length ? [`ENTRYPOINT ${JSON.stringify([config.Entrypoint].flat())}`] : []),
    ...(config.Cmd?.length ? [`CMD ${JSON.stringify([config.Cmd].flat())}`] : []),
  ];
}
