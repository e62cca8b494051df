const WINDOWS = "only for Windows";
const MANIFESTS = "this node has one manifest of each image, which other fields describe";
const ATTACH = "tells other clients how to attach; inspect returns it";
const DETACH = "whoever attaches sends the keys";

/** The state of a connection, which clients send back as they got it. */
const STATE = [
  ...["NetworkID", "EndpointID", "Gateway", "IPAddress", "IPPrefixLen", "IPv6Gateway", "GlobalIPv6Address"],
  ...["GlobalIPv6PrefixLen", "DNSNames[]"],
].flatMap((field) => [`NetworkingConfig.EndpointsConfig.*.${field}`, `EndpointConfig.${field}`]);

/** What belongs to a container, not to the image that is made of it. */
const OF_CONTAINER = [
  ...[
    "Hostname",
    "Domainname",
    "AttachStdin",
    "AttachStdout",
    "AttachStderr",
    "Tty",
    "OpenStdin",
    "StdinOnce",
  ],
  ...["NetworkDisabled", "MacAddress", "StopTimeout", "Image"],
].map((field) => `POST /commit ${field}`);

const all = (names: string[], reason: string) => Object.fromEntries(names.map((name) => [name, reason]));

/** Parameters and fields without effect, and why: `FIELD`, or `METHOD ROUTE FIELD` for that route alone. */
export const IGNORED: Record<string, string> = {
  "?digests": "the response always has the digests",
  "?manifests": MANIFESTS,
  "?rm": "no containers are left after a build",
  "?forcerm": "no containers are left after a build",
  "POST /containers/{id}/start ?detachKeys": DETACH,
  email: "registries no longer have accounts by address",
  ArgsEscaped: WINDOWS,
  "HostConfig.CpuCount": WINDOWS,
  "HostConfig.CpuPercent": WINDOWS,
  "HostConfig.DeviceRequests[].DeviceIDs[]": "a request without a driver or a capability is refused before",
  "HostConfig.DeviceRequests[].Options.*": "a device's CDI spec says what it needs",
  "HostConfig.ContainerIDFile": "the client writes that file; inspect returns its name",
  "HostConfig.Mounts[].Consistency": "only for Docker Desktop",
  "POST /containers/create OnBuild[]": "for builds on an image; inspect returns it",
  "POST /containers/create AttachStdin": ATTACH,
  "POST /containers/create AttachStdout": ATTACH,
  "POST /containers/create AttachStderr": ATTACH,
  ...all(
    [
      ...["Devices[].PathInContainer", "Devices[].CgroupPermissions", "DeviceRequests[].Driver"],
      ...["Count", "DeviceIDs[]", "Capabilities[][]", "Options.*"].map((name) => `DeviceRequests[].${name}`),
    ].map((field) => `POST /containers/{id}/update ${field}`),
    "devices cannot be changed, as a warning says",
  ),
  ...all(STATE, "the state of a connection, which clients send back as they got it"),
  ...all(OF_CONTAINER, "belongs to a container, not to its image"),
};
