import { invalid } from "@creel/shared";
import type { ItemOf } from "@creel/shared/api/common";
import { byOption, type OptionName } from "@creel/shared/api/service-options";
import { OWN_CONTAINER_FIELDS, type ServiceContainer } from "@creel/shared/api/service-spec";
import type * as Api from "@creel/shared/api/services";
import { ContainerSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isAddress } from "./addresses.ts";
import { checkCapabilities } from "./capabilities.ts";
import { nonEmpty, nonEmptyMap, unlessEmpty } from "./empty.ts";
import { fromMount, toDockerMount } from "./mounts.ts";
import { restOfMillis, toMillis, toNanos } from "./nanoseconds.ts";
import { fromDevice, fromHealthcheck, fromUlimit, toDevice, toHealthcheck, toUlimit } from "./resources.ts";
import {
  fromConfigReference,
  fromSecretReference,
  toConfigReference,
  toSecretReference,
} from "./secrets-and-configs.ts";
import { fromRunOptions, fromSentFiles, toRunOptions, toSentFiles } from "./task-options.ts";

type Name = keyof ServiceContainer;
type NamesOf<T> = { [N in Name]-?: NonNullable<ServiceContainer[N]> extends T ? N : never }[Name];

/**
 * The context for converting a container spec to API form. `empty` lists the sections that its client sent
 * empty.
 */
interface ConversionContext {
  container: ContainerSpec;
  defaults: boolean;
  empty: string[];
}

/** The mapping between a stored field and the API field `name`, in both directions. */
interface Row<N extends Name | undefined, Stored> {
  name: N;
  read(container: ServiceContainer): Stored;
  show(value: Stored, context: ConversionContext): unknown;
}

function field<N extends Name, Stored>(
  name: N,
  read: (sent: ServiceContainer[N]) => Stored,
  show: (value: Stored, context: ConversionContext) => Api.ContainerSpec[N],
): Row<N, Stored> {
  return { name, read: (container) => read(container[name]), show };
}

/** A field that is the same in both forms, and is omitted from responses if it is empty. */
function plain<T>(empty: () => T, show: (value: T) => T | undefined = (value) => value || undefined) {
  return <N extends NamesOf<T>>(name: N): Row<N, T> => ({
    name,
    read: (container) => (container[name] as T | undefined) ?? empty(),
    show,
  });
}
const text = plain(() => "");
const flag = plain(() => false);
const number = plain(() => 0);
const texts = plain<string[]>(() => [], nonEmpty);
const map = plain<Record<string, string>>(() => ({}), nonEmptyMap);

function list<N extends NamesOf<unknown[]>, Stored>(
  name: N,
  read: (sent: ItemOf<ServiceContainer[N]>) => Stored,
  show: (value: Stored) => ItemOf<Api.ContainerSpec[N]>,
): Row<N, Stored[]> {
  return {
    name,
    read: (container) => ((container[name] ?? []) as ItemOf<ServiceContainer[N]>[]).map(read),
    show: (values) => nonEmpty(values.map(show)),
  };
}

const OPTIONS = byOption<unknown>(({ name, stored, type }) => {
  if (type === "devices") return [stored, list(name as "Devices", toDevice, fromDevice)];
  const unset = ContainerSpec.create()[stored];
  return [
    stored,
    {
      name,
      read: (sent: ServiceContainer) => sent[name] || unset,
      show: (value: unknown) => value || undefined,
    },
  ];
}) as { [N in OptionName as Uncapitalize<N>]: Row<N, ContainerSpec[Uncapitalize<N>]> };

/** A field that is not in the API's spec. */
const hidden: Row<undefined, never> = {
  name: undefined,
  read: () => undefined as never,
  show: () => undefined,
};

/** One row per stored field, in response order. Several rows may contribute to one API field. */
const FIELDS = {
  image: field("Image", (image) => image ?? "", String),
  labels: map("Labels"),
  command: texts("Command"),
  args: texts("Args"),
  hostname: text("Hostname"),
  env: texts("Env"),
  dir: text("Dir"),
  user: text("User"),
  groups: texts("Groups"),
  noNewPrivileges: field("Privileges", (sent) => sent?.NoNewPrivileges ?? false, showPrivileges),
  seccomp: field("Privileges", readSeccomp, showPrivileges),
  apparmorDisabled: field("Privileges", (sent) => sent?.AppArmor?.Mode === "disabled", showPrivileges),
  selinuxLabel: field("Privileges", readSelinuxLabel, showPrivileges),
  tty: flag("TTY"),
  openStdin: flag("OpenStdin"),
  readOnly: flag("ReadOnly"),
  mounts: list("Mounts", fromMount, toDockerMount),
  stopSignal: text("StopSignal"),
  stopGracePeriod: field("StopGracePeriod", toMillis, showGracePeriod),
  stopGracePeriodNanos: field(
    "StopGracePeriod",
    (sent) => (sent === 0 ? 0 : restOfMillis(sent)),
    showGracePeriod,
  ),
  healthcheck: field("Healthcheck", toHealthcheck, fromHealthcheck),
  hosts: texts("Hosts"),
  secrets: list("Secrets", fromSecretReference, toSecretReference),
  configs: list("Configs", fromConfigReference, toConfigReference),
  dns: field("DNSConfig", readDns, showDns),
  init: field(
    "Init",
    (sent) => sent ?? undefined,
    (init) => init,
  ),
  isolation: field(
    "Isolation",
    (sent) => (sent && sent !== "default" ? sent : ""),
    (isolation) => isolation || "default",
  ),
  sysctls: map("Sysctls"),
  oomScoreAdj: number("OomScoreAdj"),
  capAdd: field("CapabilityAdd", (sent) => checkCapabilities(sent ?? []), nonEmpty),
  capDrop: field("CapabilityDrop", (sent) => checkCapabilities(sent ?? []), nonEmpty),
  ...OPTIONS,
  unmaskPaths: flag("UnmaskPaths"),
  runOptions: field("RunOptions", fromRunOptions, toRunOptions),
  sent: field("SentFiles", fromSentFiles, toSentFiles),
  ulimits: list("Ulimits", toUlimit, fromUlimit),
  registryAuth: hidden,
} satisfies { [K in keyof Required<ContainerSpec>]: Row<Name | undefined, ContainerSpec[K]> };

/** Does not compile while a field of the API has no row. */
type Complete<Missing extends never> = [keyof ContainerSpec, Row<Name | undefined, unknown> | Missing][];
const ROWS = Object.entries(FIELDS) as Complete<Exclude<Name, (typeof FIELDS)[keyof typeof FIELDS]["name"]>>;

/** Converts the container of a service's spec to its stored form. */
export function fromServiceContainer(sent: ServiceContainer): ContainerSpec {
  return Object.fromEntries(ROWS.map(([key, row]) => [key, row.read(sent)])) as unknown as ContainerSpec;
}

/** The container of a service's spec in Docker's format; with `defaults`, including those of fields that are not set. */
export function toServiceContainer(
  container: ContainerSpec,
  defaults: boolean,
  empty: string[],
): Api.ContainerSpec {
  const context = { container, defaults, empty };
  const shown = { Image: container.image };
  for (const [key, { name, show }] of ROWS) {
    const value = show(container[key], context);
    if (name && value !== undefined) (shown as Record<string, unknown>)[name] = value;
  }
  return shown;
}

/**
 * Preserves Creel's own fields if an update omits them, as clients that only know Docker's API do. `null`
 * removes a field.
 */
export function keepOwnContainerFields(
  container: ContainerSpec,
  sent: ServiceContainer,
  before: ContainerSpec,
): void {
  for (const [key, { name }] of ROWS)
    if (name && name in OWN_CONTAINER_FIELDS && !(name in sent))
      Object.assign(container, { [key]: before[key] });
}

function readSeccomp(privileges: ServiceContainer["Privileges"]): string {
  const { Mode, Profile } = privileges?.Seccomp ?? {};
  if (!Mode || Mode === "default") return "";
  if (Mode === "unconfined") return Mode;
  if (Mode === "custom") return Buffer.from(Profile ?? "", "base64").toString();
  throw invalid(`unknown seccomp mode: ${Mode}`);
}

function readSelinuxLabel(privileges: ServiceContainer["Privileges"]): ContainerSpec["selinuxLabel"] {
  const { User, Role, Type, Level } = privileges?.SELinuxContext ?? {};
  if (!User && !Role && !Type && !Level) return undefined;
  return { user: User ?? "", role: Role ?? "", type: Type ?? "", level: Level ?? "" };
}

function showPrivileges(
  _: unknown,
  { container, empty }: ConversionContext,
): Api.ContainerSpec["Privileges"] {
  const { noNewPrivileges, seccomp, apparmorDisabled, selinuxLabel: label } = container;
  const Disable = empty.includes("SELinuxDisable");
  if (!noNewPrivileges && seccomp === "" && !apparmorDisabled && !label && !empty.includes("Privileges"))
    return undefined;
  return {
    NoNewPrivileges: noNewPrivileges,
    AppArmor: apparmorDisabled ? { Mode: "disabled" } : undefined,
    Seccomp: empty.includes("Seccomp") ? { Mode: "default" } : showSeccomp(seccomp),
    SELinuxContext: label
      ? { Disable, User: label.user, Role: label.role, Type: label.type, Level: label.level }
      : Disable
        ? { Disable }
        : undefined,
  };
}

function showSeccomp(seccomp: string): { Mode: string; Profile?: string } | undefined {
  if (seccomp === "") return undefined;
  if (seccomp === "unconfined") return { Mode: seccomp };
  return { Mode: "custom", Profile: Buffer.from(seccomp).toString("base64") };
}

function showGracePeriod(_: unknown, { container, defaults }: ConversionContext): number | undefined {
  const { stopGracePeriod: millis, stopGracePeriodNanos: rest } = container;
  if (millis || rest === 0) return toNanos(millis, rest);
  return defaults ? toNanos(10_000) : undefined;
}

function readDns(dns: ServiceContainer["DNSConfig"]): ContainerSpec["dns"] {
  return unlessEmpty({
    servers: dns?.Nameservers ?? [],
    search: dns?.Search ?? [],
    options: dns?.Options ?? [],
  });
}

function showDns(
  dns: ContainerSpec["dns"],
  { defaults, empty }: ConversionContext,
): Api.ContainerSpec["DNSConfig"] {
  if (!dns && !defaults && !empty.includes("DNSConfig")) return undefined;
  return {
    Nameservers: nonEmpty((dns?.servers ?? []).filter(isAddress)),
    Search: nonEmpty(dns?.search ?? []),
    Options: nonEmpty(dns?.options ?? []),
  };
}
