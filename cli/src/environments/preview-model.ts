// What a compose file means in a preview: nothing in it is shared with another stack, and it runs only while somebody looks.

import { ROUTE_LABEL, SCALE_LABEL } from "@creel/shared/labels";
import { sectionOf } from "@creel/shared/policy";
import { roleOf } from "../compose/convert/jobs.ts";
import { clusterName, imageName } from "../compose/convert/names.ts";
import { dependenciesOf, JOINING_KEYS, referencedService, volumesSource } from "../compose/dependencies.ts";
import type { Model, Service } from "../compose/model.ts";
import { composeLabels, policyOfService } from "../policy.ts";
import type { PreviewOptions } from "../stack-environment.ts";
import { hostOf, plainName } from "./preview-names.ts";

const MAX_SITE_NAME = 16;
const START_PERIOD = "1m";
const START_INTERVAL = "250ms";

type Labels = Record<string, string>;

/** Changes the model into that of the preview with this stack. `named`: the services that the user asks for. Returns notes for them. */
export function makePreview(
  model: Model,
  stack: string,
  options: PreviewOptions,
  named: string[] = [],
): string[] {
  const notes = dropSchedules(model, named);
  useOwnImages(model, stack);
  useOwnObjects(model);
  referByKeys(model);
  for (const service of Object.values(model.services)) {
    keepToItself(service);
    hideHostname(service, model);
    checkEarly(service);
  }
  useOwnHosts(model, options);
  const sites = Object.keys(model.services).filter((key) => isSite(model.services[key]));
  if (sites.length === 0)
    notes.push(
      `WARNING: no service has the label ${ROUTE_LABEL}hosts, so the preview has no URL and does not scale to zero`,
    );
  else if (options.idle !== undefined) letSleep(model, stack, sites, options.idle);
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

/** A scheduled job is left out. One that the user asks for runs once. */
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

/** A build must not take the name of production's image. */
function useOwnImages({ services }: Model, stack: string): void {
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

/** External networks, secrets and configs stay: the managers allow those that an admin has shared with previews. */
export function useOwnObjects(model: Model): void {
  for (const [key, { labels }] of Object.entries(model.volumes))
    model.volumes[key] = labels ? { labels } : {};
  for (const network of Object.values(model.networks)) delete network.ipam;
  for (const objects of [model.networks, model.secrets, model.configs])
    for (const object of Object.values(objects)) if (!object.external) delete object.name;
}

/** Services lose their `container_name`, by which other stacks could mistake them for production's. */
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

function keepToItself(service: Service): void {
  // these make it a server, and not a job
  const targets = (service.ports ?? []).map(({ target }) => String(target));
  if (targets.length > 0) service.expose = [...new Set([...(service.expose ?? []), ...targets])];
  if (targets.length > 0 && !service.deploy?.restart_policy) service.restart ??= "always";
  delete service.ports;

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
  // the members of a cluster need each other; the replicas of a site do not
  if (!isSite(service)) return;
  if (deploy?.replicas) deploy.replicas = 1;
  if (service.scale) service.scale = 1;
}

/** A host name is a DNS name on every network, and production's task has the same. The managers keep an alias within the preview. */
function hideHostname(service: Service, model: Model): void {
  const { hostname, networks = { default: {} } } = service;
  if (
    !hostname ||
    service.network_mode ||
    !Object.keys(networks).some((key) => model.networks[key]?.external)
  )
    return;
  delete service.hostname;
  if (hostname.includes("{{")) return;
  service.networks = Object.fromEntries(
    Object.entries(networks).map(([key, use]) => [
      key,
      { ...use, aliases: [...(use.aliases ?? []), hostname] },
    ]),
  );
}

/** Each wake starts the services one after the other, and a visitor would wait for the whole interval of each health check. */
function checkEarly({ healthcheck }: Service): void {
  if (!healthcheck?.test || healthcheck.disable || healthcheck.test[0] === "NONE") return;
  healthcheck.start_period ??= START_PERIOD;
  healthcheck.start_interval ??= START_INTERVAL;
}

/**
 * The first host of the files becomes the template's, and each further one gets its first part after the preview's name. Hosts stay
 * that the files have made of `{host}` themselves.
 */
function useOwnHosts({ services }: Model, { hostTemplate, label }: PreviewOptions): void {
  const main = hostOf(hostTemplate, label);
  const isOwn = (host: string) => host === main || [".", "-"].some((sign) => host.endsWith(sign + main));
  const hostsIn = (text: string) =>
    text
      .toLowerCase()
      .trim()
      .split(/[\s,]+/);
  const routes = Object.values(services).flatMap((service) => {
    dropRedirects(service, isOwn);
    return labelSets(service).flatMap((labels) =>
      Object.entries(labels)
        .filter(([name]) => isHostsLabel(name))
        .map(([name, text]) => ({ service, labels, name, hosts: hostsIn(text) })),
    );
  });
  const isNamed = ({ name }: { name: string }) => Number(name !== `${ROUTE_LABEL}hosts`);
  const given = new Map<string, string>();
  const taken = new Set(routes.flatMap(({ hosts }) => hosts.filter(isOwn)));
  const newHost = (original: string): string => {
    const site = plainName(original.split(".")[0] ?? "", MAX_SITE_NAME) || "site";
    let host = main;
    // no preview's name has two dashes in a row
    for (let n = 1; taken.has(host); n++) host = hostOf(hostTemplate, `${label}--${site}${n > 1 ? n : ""}`);
    taken.add(host);
    return host;
  };
  for (const { service, labels, name, hosts } of routes.sort((a, b) => isNamed(a) - isNamed(b))) {
    if (hosts.some(isOwn)) {
      labels[name] = hosts.filter(isOwn).join(",");
      continue;
    }
    const host = hosts.map((each) => given.get(each)).find(Boolean) ?? newHost(hosts[0] ?? "");
    for (const each of hosts) given.set(each, given.get(each) ?? host);
    labels[name] = host;
    dropLabels(service, (each) => each === name.replace(/hosts$/, "certificate"));
  }
}

/** Drops the routes that lead visitors away from the preview, as from www to production's host. */
function dropRedirects(service: Service, isOwn: (host: string) => boolean): void {
  const labels = composeLabels(service);
  const prefixes = Object.keys(labels)
    .filter(isHostsLabel)
    .map((name) => name.slice(0, -"hosts".length));
  const prefixOf = (name: string) =>
    prefixes.filter((each) => name.startsWith(each)).sort((a, b) => b.length - a.length)[0];
  for (const prefix of prefixes) {
    const target = labels[`${prefix}redirect`];
    if (target !== undefined && !isOwn(URL.parse(target)?.hostname ?? ""))
      dropLabels(service, (name) => prefixOf(name) === prefix);
  }
}

/** Each service sleeps with those that need it, also by way of a job; one that none needs sleeps with the sites. */
function letSleep(model: Model, stack: string, sites: string[], idle: string): void {
  const { services } = model;
  const lasting = Object.keys(services).filter((key) => roleOf(key, model).kind !== "job");
  const needs = (key: string): string[] =>
    [...dependenciesOf(services[key] ?? {}, services).keys()].flatMap((other) =>
      lasting.includes(other) ? [other] : needs(other),
    );
  const shortName = (key: string) => clusterName(stack, key).slice(stack.length + 1);
  const usersOf = (key: string): string[] => lasting.filter((other) => needs(other).includes(key));
  const sitesAbove = (key: string): string[] =>
    usersOf(key).flatMap((user) => (sites.includes(user) ? [user] : sitesAbove(user)));
  for (const [key, service] of Object.entries(services).filter(([each]) => lasting.includes(each))) {
    const isOwnSite = sites.includes(key);
    const users = isOwnSite ? sitesAbove(key) : usersOf(key).length > 0 ? usersOf(key) : sites;
    const labels: Labels = {
      ...(isOwnSite && { [`${SCALE_LABEL}min`]: "0", [`${SCALE_LABEL}idle`]: idle }),
      ...(users.length > 0 && { [`${SCALE_LABEL}with`]: [...new Set(users)].map(shortName).join(",") }),
    };
    service.deploy = { ...service.deploy, labels: { ...service.deploy?.labels, ...labels } };
  }
}
