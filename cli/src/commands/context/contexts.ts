import { existsSync, readFileSync } from "node:fs";
import { invalid } from "@creel/shared/errors";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { pemOf } from "@creel/shared/text";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import {
  type Certificates,
  ContextStore,
  checkName,
  DEFAULT,
  hostsOf,
  type StoredContext,
  withHosts,
} from "../../config/contexts.ts";
import { type Context, forEachName } from "../../context.ts";
import { type InspectOptions, inspectEach, inspectOptions } from "../../output/inspect.ts";
import { formatList, type ListOptions, type ListView, listOptions } from "../../output/listing.ts";
import { type JsonOptions, jsonOption, printReport } from "../../output/report.ts";
import { parseAddress } from "../../rest/address.ts";
import { contextName, defaultAddress } from "../../rest/host.ts";

interface Row {
  name: string;
  description: string;
  host: string;
  current: boolean;
}

const view: ListView<Row> = {
  fields: {
    Name: (row) => row.name,
    Description: (row) => row.description,
    DockerEndpoint: (row) => row.host,
    Current: (row) => row.current,
    Error: () => "",
    // The name column, which marks the current context with an asterisk.
    Shown: (row) => `${row.name}${row.current ? " *" : ""}`,
  },
  headings: { Shown: "NAME" },
  columns: ["Shown", "Description", "DockerEndpoint"],
  quiet: "Name",
};

export function ls(command: Command, bind: Bind): void {
  listOptions(command, { trunc: false, quiet: "print only names" }).action(
    bind(async ({ globalOptions, print }: Context, o: ListOptions) => {
      const current = contextName(globalOptions);
      const all = [defaultContext(globalOptions), ...new ContextStore().list()];
      const rows = all.map((context) => ({
        name: context.Name,
        description: context.Metadata?.Description ?? "",
        host: hostsOf(context).join(", "),
        current: context.Name === current,
      }));
      for (const line of await formatList(rows, view, o)) print(line);
    }),
  );
  examples(command, "creel context ls");
}

/** The context that stands for DOCKER_HOST or this machine's daemon. */
export function defaultContext(globalOptions: Context["globalOptions"]): StoredContext {
  return {
    Name: DEFAULT,
    Metadata: { Description: "DOCKER_HOST, or the local daemon" },
    Endpoints: {
      docker: { Host: defaultAddress({ ...globalOptions, host: undefined as never }), SkipTLSVerify: false },
    },
  };
}

interface CreateOptions {
  description?: string;
  docker?: string;
  from?: string;
}

const DOCKER_FIELDS = "host=…[,host=…][,ca=FILE,cert=FILE,key=FILE][,skip-tls-verify=true]";

export function create(command: Command, bind: Bind): void {
  command
    .argument("<name>")
    .option("--description <text>", "description of the context")
    .option("--docker <fields>", DOCKER_FIELDS)
    .option("--from <context>", "copy another context")
    .action(
      bind(({ globalOptions, print, warn }: Context, name: string, o: CreateOptions) => {
        const store = new ContextStore();
        if (store.find(name) !== undefined) throw invalid(`context "${name}" already exists`);
        const endpoint = endpointOf(store, globalOptions, o);
        const Metadata = o.description === undefined ? {} : { Description: o.description };
        store.save(withEndpoint({ Name: name, Metadata, Endpoints: {} }, endpoint), endpoint.tls);
        print(name);
        warn(`Successfully created context "${name}"`);
      }),
    );
  examples(
    command,
    "creel context create prod --docker host=ssh://root@a,host=ssh://root@b,host=ssh://root@c",
    "creel context create prod --docker host=tcp://10.0.0.1:2376,ca=ca.pem,cert=cert.pem,key=key.pem",
  );
}

export function update(command: Command, bind: Bind): void {
  command
    .argument("<context>")
    .option("--description <text>", "description of the context")
    .option("--docker <fields>", DOCKER_FIELDS)
    .action(
      bind(({ globalOptions, print, warn }: Context, name: string, o: CreateOptions) => {
        const store = new ContextStore();
        checkName(name);
        const context = store.get(name);
        if (o.description !== undefined)
          context.Metadata = { ...context.Metadata, Description: o.description };
        if (o.docker === undefined) store.save(context, {});
        else {
          const endpoint = endpointOf(store, globalOptions, o);
          removeTreeSync(store.tlsPath(name));
          store.save(withEndpoint(context, endpoint), endpoint.tls);
        }
        print(name);
        warn(`Successfully updated context "${name}"`);
      }),
    );
  examples(command, "creel context update prod --docker host=ssh://root@a,host=ssh://root@d");
}

interface Endpoint {
  hosts: string[];
  SkipTLSVerify: boolean;
  tls: Certificates;
}

function withEndpoint(context: StoredContext, { hosts, SkipTLSVerify }: Endpoint): StoredContext {
  return withHosts({ ...context, Endpoints: { docker: { SkipTLSVerify } } }, hosts);
}

function endpointOf(
  store: ContextStore,
  globalOptions: Context["globalOptions"],
  o: CreateOptions,
): Endpoint {
  if (o.docker === undefined) {
    const name = o.from ?? contextName(globalOptions);
    const from = name === DEFAULT ? defaultContext(globalOptions) : store.get(name);
    const SkipTLSVerify = from.Endpoints.docker?.SkipTLSVerify ?? false;
    return { hosts: hostsOf(from), SkipTLSVerify, tls: store.certificates(name) ?? {} };
  }
  const pairs = o.docker.split(",").map((field) => field.split(/=(.*)/s).slice(0, 2));
  const fields = Object.fromEntries(pairs) as Record<string, string | undefined>;
  const unknown = Object.keys(fields).find(
    (key) => !["host", "ca", "cert", "key", "skip-tls-verify"].includes(key),
  );
  if (unknown !== undefined) throw invalid(`unrecognized config key: ${unknown}`);
  const hosts = pairs.flatMap(([key, value]) => (key === "host" && value ? [value] : []));
  if (hosts.length === 0) throw invalid("--docker needs host=ADDRESS");
  for (const host of hosts) parseAddress(host);
  const tls: Certificates = {};
  for (const kind of ["ca", "cert", "key"] as const) {
    const path = fields[kind];
    if (path === undefined) continue;
    if (!existsSync(path)) throw invalid(`${path} does not exist`);
    tls[kind] = pemOf(readFileSync(path));
  }
  return { hosts, SkipTLSVerify: fields["skip-tls-verify"] === "true", tls };
}

export function use(command: Command, bind: Bind): void {
  command.argument("<context>").action(
    bind(({ print, warn }: Context, name: string) => {
      new ContextStore().use(name);
      print(name);
      const env = ["CREEL_HOST", "DOCKER_HOST", "DOCKER_CONTEXT"].find((key) => process.env[key]);
      if (env) warn(`Warning: ${env} is set, and overrides the current context: unset it to use "${name}"`);
    }),
  );
  examples(command, "creel context use lab", "creel context use default");
}

export function show(command: Command, bind: Bind): void {
  jsonOption(command).action(
    bind((context: Context, o: JsonOptions) => {
      const Name = contextName(context.globalOptions);
      printReport(context, o, { Name }, [Name]);
    }),
  );
  examples(command, "creel context show");
}

export function inspect(command: Command, bind: Bind): void {
  inspectOptions(command.argument("[context...]")).action(
    bind((context: Context, names: string[], o: InspectOptions) => {
      const store = new ContextStore();
      return inspectEach(
        context,
        names.length > 0 ? names : [contextName(context.globalOptions)],
        o,
        async (name) => {
          if (name === DEFAULT)
            return {
              ...defaultContext(context.globalOptions),
              TLSMaterial: {},
              Storage: { MetadataPath: "<IN MEMORY>", TLSPath: "<IN MEMORY>" },
            };
          const tls = store.certificates(name);
          return {
            ...store.get(name),
            TLSMaterial: tls ? { docker: Object.keys(tls).map((kind) => `${kind}.pem`) } : {},
            Storage: { MetadataPath: store.metaPath(name), TLSPath: store.tlsPath(name) },
          };
        },
      );
    }),
  );
  examples(command, "creel context inspect lab");
}

export function rm(command: Command, bind: Bind): void {
  command
    .argument("<context...>")
    .option("-f, --force", "also remove the current context")
    .action(
      bind((context: Context, names: string[], o: { force?: boolean }) =>
        forEachName(context, names, async (name) => {
          const store = new ContextStore();
          if (name === DEFAULT) throw invalid(`context "${DEFAULT}" cannot be removed`);
          store.get(name);
          if (store.current() === name && !o.force)
            throw invalid(`context "${name}" is in use: switch to another context first, or use --force`);
          store.remove(name);
          return name;
        }),
      ),
    );
  examples(command, "creel context rm lab");
}
