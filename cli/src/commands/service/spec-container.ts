import type { ContainerSpec } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";
import { withDefaultTag } from "@creel/shared/image-reference";
import { defined } from "@creel/shared/objects";
import { linesOfFiles } from "../../options/files.ts";
import { toHealthcheck } from "../../options/healthcheck.ts";
import { environment } from "../../options/key-values.ts";
import { parseMount } from "../../options/mounts.ts";
import { securityFields } from "../../options/security.ts";
import { shellWords } from "../../options/shell-words.ts";
import { changedByKey, changedList, changedMap, merge } from "./changes.ts";
import { fromFlags } from "./option-flags.ts";
import type { SpecOptions } from "./spec-options.ts";

/** Applies the options to a container spec. */
export function applyContainerOptions(before: ContainerSpec, o: SpecOptions): ContainerSpec {
  const result = { ...before };
  const dns = before.DNSConfig;
  const env = changedEnv(
    before.Env,
    [...(linesOfFiles(o.envFile) ?? []), ...(o.env ?? o.envAdd ?? [])],
    o.envRm,
  );
  const values: Partial<ContainerSpec> = {
    Image: o.image === undefined ? undefined : withDefaultTag(o.image),
    Env: env,
    Labels: changedMap(before.Labels, o.containerLabel ?? o.containerLabelAdd, o.containerLabelRm),
    Hostname: o.hostname,
    Dir: o.workdir,
    User: o.user,
    Command: o.entrypoint === undefined ? undefined : shellWords(o.entrypoint),
    Args: o.args === undefined ? undefined : shellWords(o.args),
    ReadOnly: o.readOnly,
    TTY: o.tty,
    Init: o.init,
    Groups: changedList(before.Groups, o.group, o.groupAdd, o.groupRm),
    Sysctls: changedMap(before.Sysctls, o.sysctl ?? o.sysctlAdd, o.sysctlRm),
    Ulimits: changedByKey(before.Ulimits, o.ulimit ?? o.ulimitAdd, o.ulimitRm, ({ Name }) => Name),
    Isolation: o.isolation,
    OomScoreAdj: o.oomScoreAdj,
    ...capabilities(before, o),
    ...fromFlags(o),
    ...(o.securityOpt && securityFields(o.securityOpt)),
    StopGracePeriod: o.stopGracePeriod,
    StopSignal: o.stopSignal,
    Mounts: mountsOf(before.Mounts, o),
    Hosts: changedList(
      before.Hosts,
      o.host?.map(hostLine),
      o.hostAdd?.map(hostLine),
      o.hostRm?.map(hostLine),
    ),
  };
  Object.assign(result, defined(values));
  merge(result, "DNSConfig", {
    Nameservers: changedList(dns?.Nameservers, o.dns, o.dnsAdd, o.dnsRm),
    Search: changedList(dns?.Search, o.dnsSearch, o.dnsSearchAdd, o.dnsSearchRm),
    Options: changedList(dns?.Options, o.dnsOption, o.dnsOptionAdd, o.dnsOptionRm),
  });
  merge(result, "Healthcheck", toHealthcheck(o));
  return result;
}

/** Adding a capability removes it from the drop list, and vice versa. */
function capabilities(before: ContainerSpec, { capAdd, capDrop }: SpecOptions): Partial<ContainerSpec> {
  if (capAdd === undefined && capDrop === undefined) return {};
  const joined = (list: string[] = [], more: string[] = [], less: string[] = []) => [
    ...new Set([...list.filter((each) => !less.includes(each)), ...more]),
  ];
  return {
    CapabilityAdd: joined(before.CapabilityAdd, capAdd, capDrop),
    CapabilityDrop: joined(before.CapabilityDrop, capDrop, capAdd),
  };
}

function mountsOf(before: ContainerSpec["Mounts"], o: SpecOptions) {
  return changedByKey(
    before,
    (o.mount ?? o.mountAdd)?.map(parseMount),
    o.mountRm,
    ({ Target }) => Target ?? "",
  );
}

/** Converts `name:address` to a line of /etc/hosts. */
function hostLine(text: string): string {
  const [name, address] = text.split(/:(.*)/s);
  if (!address) throw invalid(`bad format for add-host: "${text}": use NAME:ADDRESS`);
  return `${address} ${name}`;
}

function changedEnv(before: string[] | undefined, added: string[], removed: string[] | undefined) {
  if (added.length === 0 && removed === undefined) return undefined;
  const values = new Map((before ?? []).map((word) => [word.split("=")[0], word]));
  for (const word of environment(added) ?? []) values.set(word.split("=")[0], word);
  for (const name of removed ?? []) values.delete(name);
  return [...values.values()];
}
