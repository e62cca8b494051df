import type { PluginConfig } from "@creel/shared/api/plugins";
import type { Progress, RegistryAuth, RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import type { Plugin } from "@creel/shared/gen/engine/v1/plugin.ts";
import type { EngineBackend } from "../backend/backend.ts";
import { readConfig } from "./config.ts";
import { processOf } from "./process.ts";
import { readSettings, type StoredSettings, settingsOf } from "./settings.ts";

/** A plugin in a registry. */
export interface RemotePlugin {
  reference: string;
  digest: string;
  auth: RegistryAuth | undefined;
}

/**
 * Whether a plugin may be disabled while in use: always, or (`idle`) only if no container uses its volumes
 * and networks.
 */
export type Force = boolean | "idle";

/** Changes the managed plugins of this node, and publishes the events. */
export class ManagedPlugins {
  readonly #plugins: EngineBackend["plugins"];
  readonly #registry: () => RegistryOptions;
  readonly #publish: (action: string, id: string, attributes: { name: string }) => void;

  constructor(
    engine: EngineBackend,
    registry: () => RegistryOptions,
    publish: (action: string, id: string, attributes: { name: string }) => void,
  ) {
    this.#plugins = engine.plugins;
    this.#registry = registry;
    this.#publish = publish;
  }

  async list(): Promise<Plugin[]> {
    return (await this.#plugins.list({})).plugins;
  }

  find(name: string): Promise<Plugin> {
    return this.#plugins.inspect({ name });
  }

  /** Looks up a plugin in its registry. */
  async resolve(
    reference: string,
    auth: RegistryAuth | undefined,
  ): Promise<RemotePlugin & { config: PluginConfig }> {
    const { digest, config } = await this.#plugins.resolve({
      ref: reference,
      auth,
      registry: this.#registry(),
      withConfig: true,
      architectures: [],
    });
    return { reference, digest, auth, config: readConfig(reference, config) };
  }

  /**
   * Installs a plugin with these settings or, if there are none, upgrades the installed plugin of this name.
   */
  async *pull(
    name: string,
    { reference, digest, auth }: RemotePlugin,
    settings: StoredSettings | undefined,
    signal: AbortSignal,
  ): AsyncGenerator<Progress> {
    const request = { name, ref: reference, digest, auth, registry: this.#registry(), upgrade: !settings };
    yield* this.#plugins.pull({ ...request, settings: settings ? JSON.stringify(settings) : "" }, { signal });
    this.#emit("pull", await this.find(name));
  }

  /** Creates a plugin from the archive that `send` streams to the engine. */
  async create(
    name: string,
    send: (progress: AsyncIterable<Progress>) => AsyncIterable<Progress>,
    signal: AbortSignal,
  ): Promise<void> {
    for await (const _ of send(this.#plugins.create({ name }, { signal })));
    const plugin = await this.find(name);
    try {
      readConfig(plugin.name, plugin.config);
    } catch (error) {
      await this.#plugins.remove({ name: plugin.id, force: true, unlessActive: false });
      throw error;
    }
    this.#emit("create", plugin);
  }

  async *push(plugin: Plugin, auth: RegistryAuth | undefined, signal: AbortSignal): AsyncGenerator<Progress> {
    yield* this.#plugins.push(
      { ref: plugin.id, allTags: false, platform: "", auth, registry: this.#registry() },
      { signal },
    );
    this.#emit("push", plugin);
  }

  async configure(plugin: Plugin, settings: StoredSettings): Promise<void> {
    await this.#plugins.configure({ name: plugin.id, settings: JSON.stringify(settings) });
    this.#emit("set", plugin);
  }

  /** `timeoutSeconds` limits each call of the plugin; 0: the defaults. */
  async enable(plugin: Plugin, timeoutSeconds: number): Promise<void> {
    const config = readConfig(plugin.name, plugin.config);
    const process = processOf(
      plugin.name,
      config,
      settingsOf(config, readSettings(plugin.settings).values),
      timeoutSeconds,
    );
    await this.#plugins.enable({ name: plugin.id, digest: plugin.digest, process });
    this.#emit("enable", plugin);
  }

  async disable(plugin: Plugin, force: Force): Promise<void> {
    await this.#plugins.disable({ name: plugin.id, force: force !== false, unlessActive: force === "idle" });
    this.#emit("disable", plugin);
  }

  async remove(plugin: Plugin, force: boolean): Promise<void> {
    await this.#plugins.remove({ name: plugin.id, force, unlessActive: false });
    this.#emit("remove", plugin);
  }

  #emit(action: string, { id, name }: Plugin): void {
    this.#publish(action, id, { name });
  }
}
