import { isDeepStrictEqual } from "node:util";
import { Backoff, type Clock, CreelError, type Logger, messageOf, type Timer } from "@creel/shared";
import type { NodePlugin } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterPlugin } from "@creel/shared/gen/cluster/v1/plugins.ts";
import type { Plugin } from "@creel/shared/gen/engine/v1/plugin.ts";
import { withoutDigest } from "@creel/shared/image-reference";
import { readConfig } from "./config.ts";
import type { ManagedPlugins } from "./managed.ts";
import { readSettings, withAssignments } from "./settings.ts";

const FIRST_RETRY_MS = 2_000;
const LAST_RETRY_MS = 60_000;
const PULL_TIMEOUT_MS = 30 * 60_000;
const MAX_ERROR = 500;

/** Reconciles this node's plugins with the cluster's list. Failures are reported and retried. */
export class ClusterPluginSync {
  readonly #plugins: ManagedPlugins;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #onChange: () => void;
  readonly #stop = new AbortController();
  #states: Map<string, NodePlugin> | undefined;
  #wanted: ClusterPlugin[] = [];
  #syncing: Promise<void> = Promise.resolve();
  #retry: Timer | undefined;
  readonly #backoff = new Backoff(FIRST_RETRY_MS, LAST_RETRY_MS);

  constructor(plugins: ManagedPlugins, clock: Clock, logger: Logger, onChange: () => void) {
    this.#plugins = plugins;
    this.#clock = clock;
    this.#logger = logger;
    this.#onChange = onChange;
  }

  /** The state of the cluster's plugins on this node, for its description. */
  async states(): Promise<NodePlugin[]> {
    return [...(await this.#known()).values()];
  }

  /** Sets the desired plugins, as sent by the leader. */
  want(plugins: ClusterPlugin[]): void {
    this.#wanted = plugins;
    this.#backoff.reset();
    this.#schedule();
  }

  stop(): void {
    this.#stop.abort();
    this.#retry?.cancel();
  }

  async #known(): Promise<Map<string, NodePlugin>> {
    if (this.#states) return this.#states;
    const states = (await this.#plugins.list()).flatMap(({ name, settings, enabled }) => {
      const version = readSettings(settings).clusterVersion;
      return version === undefined
        ? []
        : [[name, { name, version: enabled ? version : 0, error: "" }] as const];
    });
    this.#states ??= new Map(states);
    return this.#states;
  }

  #schedule(): void {
    this.#syncing = this.#syncing.then(async () => {
      this.#retry?.cancel();
      // a failure is retried below
      const isDone = await this.#sync().catch(() => false);
      if (isDone || this.#stop.signal.aborted) return;
      this.#retry = this.#clock.after(this.#backoff.next(), () => this.#schedule());
    });
  }

  /** Resolves with whether nothing is left to do. */
  async #sync(): Promise<boolean> {
    const states = await this.#known();
    const installed = new Map((await this.#plugins.list()).map((plugin) => [plugin.name, plugin]));
    const wanted = new Map(this.#wanted.map((plugin) => [plugin.id, plugin]));
    for (const name of new Set([...states.keys(), ...wanted.keys()])) {
      if (this.#stop.signal.aborted) break;
      const [plugin, local] = [wanted.get(name), installed.get(name)];
      const done = plugin ? this.#install(plugin, local) : this.#remove(local);
      const error = await done.then(
        () => "",
        (cause) => messageOf(cause).slice(0, MAX_ERROR),
      );
      if (error !== "" && error !== states.get(name)?.error)
        this.#logger.warn(
          { plugin: name, error },
          `could not ${plugin ? "install" : "remove"} a plugin of the cluster; trying again`,
        );
      if (plugin || error !== "") states.set(name, { name, version: plugin?.meta?.version ?? 0, error });
      else states.delete(name);
    }
    this.#onChange();
    return [...states.values()].every(({ error }) => error === "");
  }

  async #install(wanted: ClusterPlugin, local: Plugin | undefined): Promise<void> {
    const { id: name, digest } = wanted;
    const clusterVersion = wanted.meta!.version;
    const present = local && readSettings(local.settings);
    if (present && present.clusterVersion === undefined)
      throw new CreelError("conflict", {
        message: `this node has a plugin ${name} of its own: remove it with creel plugin rm`,
      });
    let plugin = local;
    if (plugin?.digest !== digest) {
      if (plugin?.enabled) {
        // the plugin keeps running if the registry cannot be reached
        await this.#plugins.resolve(`${withoutDigest(wanted.reference)}@${digest}`, wanted.auth);
        await this.#plugins.disable(plugin, "idle");
      }
      const signal = AbortSignal.any([this.#stop.signal, AbortSignal.timeout(PULL_TIMEOUT_MS)]);
      for await (const _ of this.#plugins.pull(
        name,
        wanted,
        plugin ? undefined : { values: {}, clusterVersion: 0 },
        signal,
      ));
      plugin = await this.#plugins.find(name);
    }
    const values = withAssignments(readConfig(name, plugin.config), {}, wanted.settings);
    if (plugin.enabled && isDeepStrictEqual(values, present?.values)) return;
    if (plugin.enabled) await this.#plugins.disable(plugin, "idle");
    await this.#plugins.configure(plugin, { values, clusterVersion });
    await this.#plugins.enable(await this.#plugins.find(name), 0);
  }

  /** Does not force the removal, since the plugin may hold the data of its volumes. */
  async #remove(plugin: Plugin | undefined): Promise<void> {
    if (!plugin || readSettings(plugin.settings).clusterVersion === undefined) return;
    if (plugin.enabled) await this.#plugins.disable(plugin, false);
    await this.#plugins.remove(plugin, false);
  }
}
