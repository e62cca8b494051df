type Json = Record<string, unknown>;

/** The ids of another stack's secret and config. */
export interface Foreign {
  secret: string;
  config: string;
}

const container = (ContainerSpec: Json) => ({ ContainerSpec });
const mount = (Mount: Json) => container({ Mounts: [{ Target: "/data", ...Mount }] });
const volume = (Source: string, VolumeOptions?: Json) => mount({ Type: "volume", Source, VolumeOptions });
const File = { Name: "file", UID: "0", GID: "0", Mode: 0o400 };
const port = (PublishedPort: number, Protocol = "tcp") => ({
  EndpointSpec: { Ports: [{ PublishedPort, TargetPort: 80, Protocol }] },
});

/** Parts of a task template that a deployer of `shop` may not request, each with the expected error message. */
export const refusedInTasks = ({ secret, config }: Foreign): [string, Json][] => [
  ["the bind mount of /etc", mount({ Type: "bind", Source: "/etc" })],
  ["the bind mount of /etc", container({ mounts: [{ source: "/etc", target: "/x" }] })],
  ["the volume blog_data", volume("blog_data")],
  ["subpath", volume("shop_data", { Subpath: "a/../../blog_data" })],
  ["the volume shop_eu_data", volume("shop_eu_data")],
  ["the volume shop_{{", volume('shop_{{"eu"}}_data')],
  [
    "driver options of a volume",
    volume("shop_data", { DriverConfig: { Options: { type: "none", o: "bind", device: "/" } } }),
  ],
  ["the capability", container({ CapabilityAdd: ["CAP_SYS_ADMIN"] })],
  ["the capability", container({ CapabilityAdd: ["ALL"] })],
  ["privileged", container({ Privileged: true })],
  [
    "devices",
    container({
      Devices: [{ PathOnHost: "/dev/null", PathInContainer: "/dev/x", CgroupPermissions: "rwm" }],
    }),
  ],
  ["privileged", container({ RunOptions: { PreStop: [{ Command: ["true"], Privileged: true }] } })],
  ["pid=host", container({ PidMode: "host" })],
  ["ipc host", container({ IpcMode: "host" })],
  ["systempaths=unconfined", container({ UnmaskPaths: true })],
  ["another seccomp policy", container({ Privileges: { Seccomp: { Mode: "unconfined" } } })],
  ["apparmor=unconfined", container({ Privileges: { AppArmor: { Mode: "disabled" } } })],
  ["the sysctl kernel.core_pattern", container({ Sysctls: { "kernel.core_pattern": "core" } })],
  ["the ulimit rtprio", container({ Ulimits: [{ Name: "rtprio", Soft: 99, Hard: 99 }] })],
  ["a negative OOM score", container({ OomScoreAdj: -1000 })],
  [
    "the secret blog_password",
    container({ Secrets: [{ SecretID: secret, SecretName: "shop_password", File }] }),
  ],
  [
    "the config blog_settings",
    container({ Configs: [{ ConfigID: config, ConfigName: "blog_settings", File }] }),
  ],
  [
    "the label com.docker.stack.namespace=blog",
    container({ Labels: { "com.docker.stack.namespace": "blog" } }),
  ],
  ["the label creel.unknown", container({ Labels: { "creel.unknown": "" } })],
  ["use the image blog_web", container({ Image: "blog_web" })],
  ["name an image by its id", container({ Image: `sha256:${"a".repeat(64)}` })],
  ["uts=host", container({ RunOptions: { UtsMode: "host" } })],
  ["device cgroup rules", container({ RunOptions: { DeviceCgroupRules: ["b *:* rwm"] } })],
  ["the namespaces of blog_web", container({ RunOptions: { PidOf: "blog_web" } })],
  [
    "the host blog.example of another stack",
    container({ Labels: { "creel.http.hosts": "blog.example", "creel.http.paths": "/login" } }),
  ],
  [
    "the host x.blog.example of another stack",
    container({ Labels: { "creel.http.hosts": "x.blog.example" } }),
  ],
  [
    "the secret blog_password",
    container({ Labels: { "creel.http.hosts": "shop.example", "creel.http.basic-auth": "blog_password" } }),
  ],
  [
    "devices of nvidia.com/gpu",
    {
      Resources: {
        Reservations: { GenericResources: [{ DiscreteResourceSpec: { Kind: "nvidia.com/gpu", Value: 1 } }] },
      },
    },
  ],
  ["the network host", { Networks: [{ Target: "host" }] }],
  ["the network blog_default", { Networks: [{ Target: "blog_default" }] }],
  ["the log driver syslog", { LogDriver: { Name: "syslog" } }],
];

/** Likewise, parts of a service's spec. */
export const REFUSED_IN_SERVICES: [string, Json][] = [
  ["its name must begin with shop_", { Name: "web" }],
  ["in the stack blog", { Labels: { "com.docker.stack.namespace": "blog" } }],
  ["its name belongs to the stack shop_eu", { Name: "shop_eu_web" }],
  ["the published port 22", port(22)],
  ["the published port 443", port(443)],
  ["the published port 2378", port(2378)],
  ["the published port 4789", port(4789, "udp")],
];
