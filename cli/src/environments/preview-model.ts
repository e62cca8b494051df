// Rewrites a compose model for a preview, so that it is isolated from other stacks and scales to zero when idle.

import { ROUTE_LABEL, SCALE_LABEL } from "@creel/shared/labels";
import { sectionOf } from "@creel/shared/policy";
import { roleOf } from "../compose/convert/jobs.ts";
import { clusterName, imageName } from "../compose/convert/names.ts";
import { dependenciesOf, JOINING_KEYS, referencedService, volumesSource } from "../compose/dependencies.ts";
import type { Model, Service } from "../compose/model.ts";
import { composeLabels, policyOfService } from "../policy.ts";
import type { PreviewOptions } from "../stack-environment.ts";
import { unpublish } from "./ports.ts";
import { hostOf, slugify } from "./preview-names.ts";

const MAX_SITE_NAME = 16;
const START_PERIOD = "1m";
const START_INTERVAL = "250ms";

type Labels = Record<string, string>;

/** Rewrites the model in place, and returns notes for the user. `named` lists the services on the command line. */
export function makePreview(
  model: Model,
  stack: string,
  options: PreviewOptions,
  named: string[] = [],
): string[] {
  const notes = dropSchedules(model, named);
  isolateImages(model, stack);
  isolateObjects(model);
  referByKeys(model);
  for (const service of Object.values(model.services)) {
    isolateService(service);
    hideHostname(service, model);
    speedUpStartupChecks(service);
  }
  assignPreviewHosts(model, options);
  const sites = Object.keys(model.services).filter((key) => isSite(model.services[key]));
  if (sites.length === 0)
    notes.push(
      `WARNING: no service has the label ${ROUTE_LABEL}hosts, so the preview has no URL and does not scale to zero`,
    );
  else if (options.idle !== undefined) enableScaleToZero(model, stack, sites, options.idle);
  return notes;
}

/** A service's own labels and those of its containers. */
const labelSets = (service: Service | undefined): Labels[] =>
  [service?.labels, service?.deploy?.labels].filter((labels) => labels !== undefined);

function dropLabels(service: Service, isDropped: (name: string) => boolean): void {
  for (const labels of labelSets(service))
    for (const name of Object.keys(labels).filter(isDropped)) delete labels[name];
}

const isHostsLabel = (name: string): boolean => name.startsWith(ROUTE_LABEL) && name.endsWith(".hosts");

const isSite = (service: Service | undefined): boolean =>
  Object.keys(composeLabels(service)).some(isHostsLabel);

/** Removes scheduled jobs. A job that is named on the command line runs once instead. */
function dropSchedules({ services }: Model, named: string[]): string[] {
  for (const [key, service] of Object.entries(services)) {
    if (!named.includes(key) || !policyOfService(service).wantsSchedule) continue;
    dropLabels(service, (label) => sectionOf(label) === "schedule");
    service.deploy = { restart_policy: { condition: "none" }, ...service.deploy, mode: "replicated-job" };
  }
  const keys = Object.keys(services).filter((key) => policyOfService(services[key]).wantsSchedule);
  for (const key of keys) {
    delete services[key];
    for (const { depends_on } of Object.values(services)) delete depends_on?.[key];
  }
  return keys.length > 0 ? [`Previews do not run scheduled jobs: skipping ${keys.join(", ")}`] : [];
}

/** Renames built images, so that a preview's build cannot overwrite production's tag. */
function isolateImages({ services }: Model, stack: string): void {
  const renamed = new Map<string, string>();
  const plain = (image: string) => image.replace(/:latest$/, "");
  for (const [key, service] of Object.entries(services)) {
    if (!service.build) continue;
    for (const image of [service.image ?? [], service.build.tags ?? []].flat())
      renamed.set(plain(image), imageName(stack, key, undefined));
    service.build = { ...service.build, tags: undefined };
    delete service.image;
  }
  const own = (image: string) => renamed.get(plain(image)) ?? image;
  for (const service of Object.values(services)) {
    for (const user of [service, ...(service.pre_start ?? [])]) if (user.image) user.image = own(user.image);
    for (const mount of service.volumes ?? [])
      if (mount.type === "image" && mount.source) mount.source = own(mount.source);
  }
}

/**
 * Scopes volumes, networks, secrets and configs to the stack. External networks, secrets and configs are retained: the managers
 * allow those that an admin has shared with previews.
 */
export function isolateObjects(model: Model): void {
  for (const [key, { labels }] of Object.entries(model.volumes))
    model.volumes[key] = labels ? { labels } : {};
  for (const network of Object.values(model.networks)) delete network.ipam;
  for (const objects of [model.networks, model.secrets, model.configs])
    for (const object of Object.values(objects)) if (!object.external) delete object.name;
}

/**
 * Rewrites `container:NAME` references to service keys. `container_name` is removed later, since it would collide with
 * production's.
 */
function referByKeys({ services }: Model): void {
  for (const service of Object.values(services)) {
    for (const kind of JOINING_KEYS) {
      const other = referencedService(service[kind], services);
      if (other !== undefined) service[kind] = `service:${other}`;
    }
    if (!service.volumes_from) continue;
    service.volumes_from = service.volumes_from.map((entry) => {
      const { service: other, readOnly } = volumesSource(entry, services);
      return other === undefined ? entry : `${other}${readOnly ? ":ro" : ""}`;
    });
  }
}

function isolateService(service: Service): void {
  unpublish(service, () => true);

  const name = service.container_name;
  delete service.container_name;
  const networks = service.networks ?? (name && !service.network_mode ? { default: {} } : undefined);
  if (networks)
    service.networks = Object.fromEntries(
      Object.entries(networks).map(([key, { ipv4_address: _v4, ipv6_address: _v6, ...use }]) => [
        key,
        name ? { ...use, aliases: [...(use.aliases ?? []), name] } : use,
      ]),
    );

  const { deploy } = service;
  if (deploy?.mode?.startsWith("global")) deploy.mode = deploy.mode.replace("global", "replicated");
  dropLabels(service, (label) => label.startsWith(SCALE_LABEL));
  // Only sites are reduced to one replica: other services may be clusters that need all members.
  if (!isSite(service)) return;
  if (deploy?.replicas) deploy.replicas = 1;
  if (service.scale) service.scale = 1;
}

/**
 * On an external network, `hostname` would collide with production's in DNS. Replace it with an alias, which the managers scope
 * to the preview.
 */
function hideHostname(service: Service, model: Model): void {
  const { hostname, networks = { default: {} } } = service;
  const isOnExternalNetwork =
    !service.network_mode && Object.keys(networks).some((key) => model.networks[key]?.external);
  if (!hostname || !isOnExternalNetwork) return;
  delete service.hostname;
  if (hostname.includes("{{")) return;
  service.networks = Object.fromEntries(
    Object.entries(networks).map(([key, use]) => [
      key,
      { ...use, aliases: [...(use.aliases ?? []), hostname] },
    ]),
  );
}

/** Waking starts the services in sequence, so without fast startup checks a visitor would wait a full interval for each. */
function speedUpStartupChecks({ healthcheck }: Service): void {
  if (!healthcheck?.test || healthcheck.disable || healthcheck.test[0] === "NONE") return;
  healthcheck.start_period ??= START_PERIOD;
  healthcheck.start_interval ??= START_INTERVAL;
}

/**
 * Replaces route hosts with preview hosts. The first gets the template's host; others get `LABEL--SITE`, where SITE is the
 * first DNS label of the original. Hosts that are already derived from `{host}` are retained.
 */
function assignPreviewHosts({ services }: Model, { hostTemplate, label }: PreviewOptions): void {
  const main = hostOf(hostTemplate, label);
  const isPreviewHost = (host: string) =>
    host === main || [".", "-"].some((sign) => host.endsWith(sign + main));
  const hostsIn = (text: string) =>
    text
      .toLowerCase()
      .trim()
      .split(/[\s,]+/);
  const routes = Object.values(services).flatMap((service) => {
    dropRedirects(service, isPreviewHost);
    return labelSets(service).flatMap((labels) =>
      Object.entries(labels)
        .filter(([name]) => isHostsLabel(name))
        .map(([name, text]) => ({ service, labels, name, hosts: hostsIn(text) })),
    );
  });
  const isNamed = ({ name }: { name: string }) => Number(name !== `${ROUTE_LABEL}hosts`);
  const assigned = new Map<string, string>();
  const taken = new Set(routes.flatMap(({ hosts }) => hosts.filter(isPreviewHost)));
  const newHost = (original: string): string => {
    const site = slugify(original.split(".")[0] ?? "", MAX_SITE_NAME) || "site";
    let host = main;
    // Preview labels never contain `--`, so this cannot collide with another preview.
    for (let n = 1; taken.has(host); n++) host = hostOf(hostTemplate, `${label}--${site}${n > 1 ? n : ""}`);
    taken.add(host);
    return host;
  };
  for (const { service, labels, name, hosts } of routes.sort((a, b) => isNamed(a) - isNamed(b))) {
    if (hosts.some(isPreviewHost)) {
      labels[name] = hosts.filter(isPreviewHost).join(",");
      continue;
    }
    const host = hosts.map((each) => assigned.get(each)).find(Boolean) ?? newHost(hosts[0] ?? "");
    for (const each of hosts) assigned.set(each, assigned.get(each) ?? host);
    labels[name] = host;
    dropLabels(service, (each) => each === name.replace(/hosts$/, "certificate"));
  }
}

/** Drops routes that redirect out of the preview, such as from www to production's host. */
function dropRedirects(service: Service, isPreviewHost: (host: string) => boolean): void {
  const labels = composeLabels(service);
  const prefixes = Object.keys(labels)
    .filter(isHostsLabel)
    .map((name) => name.slice(0, -"hosts".length));
  const prefixOf = (name: string) =>
    prefixes.filter((each) => name.startsWith(each)).sort((a, b) => b.length - a.length)[0];
  for (const prefix of prefixes) {
    const target = labels[`${prefix}redirect`];
    if (target !== undefined && !isPreviewHost(URL.parse(target)?.hostname ?? ""))
      dropLabels(service, (name) => prefixOf(name) === prefix);
  }
}

/**
 * Each service scales to zero with its dependents, including those through a job. A service without dependents follows the
 * sites.
 */
function enableScaleToZero(model: Model, stack: string, sites: string[], idle: string): void {
  const { services } = model;
  const longRunning = Object.keys(services).filter((key) => roleOf(key, model).kind !== "job");
  const needs = (key: string): string[] =>
    [...dependenciesOf(services[key] ?? {}, services).keys()].flatMap((other) =>
      longRunning.includes(other) ? [other] : needs(other),
    );
  const shortName = (key: string) => clusterName(stack, key).slice(stack.length + 1);
  const dependentsOf = (key: string): string[] => longRunning.filter((other) => needs(other).includes(key));
  const dependentSites = (key: string): string[] =>
    dependentsOf(key).flatMap((user) => (sites.includes(user) ? [user] : dependentSites(user)));
  for (const [key, service] of Object.entries(services).filter(([each]) => longRunning.includes(each))) {
    const isOwnSite = sites.includes(key);
    const dependents = isOwnSite ? dependentSites(key) : dependentsOf(key);
    const users = isOwnSite || dependents.length > 0 ? dependents : sites;
    const labels: Labels = {
      ...(isOwnSite && { [`${SCALE_LABEL}min`]: "0", [`${SCALE_LABEL}idle`]: idle }),
      ...(users.length > 0 && { [`${SCALE_LABEL}with`]: [...new Set(users)].map(shortName).join(",") }),
    };
    service.deploy = { ...service.deploy, labels: { ...service.deploy?.labels, ...labels } };
  }
}
