import type { Healthcheck } from "../parse/healthcheck.ts";
import { normalize, type Platform } from "../values/platform.ts";

/** The PATH of images that set none. */
export const DEFAULT_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The container defaults in an image configuration. Field names and order match the JSON document. */
export interface ImageConfig {
  User: string;
  ExposedPorts: string[];
  Env: string[];
  Entrypoint: string[];
  Cmd: string[];
  Volumes: string[];
  WorkingDir: string;
  Labels: Record<string, string>;
  StopSignal: string;
  ArgsEscaped: boolean;
  Healthcheck: Healthcheck | undefined;
  OnBuild: string[];
  Shell: string[];
}

/** An entry of an image's history. */
export interface HistoryEntry {
  /** RFC 3339. Undefined for entries of this build, until the step has run. */
  created: string | undefined;
  createdBy: string;
  author: string;
  comment: string;
  emptyLayer: boolean;
  /** The step of this build that creates the layer; compared by object identity. */
  step: object | undefined;
}

/** An image without its layers. */
export interface Image {
  platform: Platform;
  osVersion: string;
  osFeatures: string[];
  author: string;
  config: ImageConfig;
  history: HistoryEntry[];
}

const emptyConfig: ImageConfig = {
  User: "",
  ExposedPorts: [],
  Env: [],
  Entrypoint: [],
  Cmd: [],
  Volumes: [],
  WorkingDir: "",
  Labels: {},
  StopSignal: "",
  ArgsEscaped: false,
  Healthcheck: undefined,
  OnBuild: [],
  Shell: [],
};

/** What `FROM scratch` starts with. Its working directory is empty, as clients of `POST /build` expect it. */
export function emptyImage(platform: Platform): Image {
  const config = { ...emptyConfig, Env: [`PATH=${DEFAULT_PATH}`] };
  return { platform, osVersion: "", osFeatures: [], author: "", config, history: [] };
}

type Json = Record<string, unknown>;
const text = (value: unknown) => (typeof value === "string" ? value : "");
const texts = (value: unknown) => (Array.isArray(value) ? value.map(String) : []);
const object = (value: unknown): Json =>
  typeof value === "object" && value !== null && !Array.isArray(value) ? (value as Json) : {};

/** Reads an OCI image configuration. Like BuildKit, it drops unknown fields. */
export function readImage(document: Json): Image {
  const config = object(document.config);
  const history = Array.isArray(document.history) ? document.history.map(object) : [];
  return {
    platform: normalize(text(document.os), text(document.architecture), text(document.variant)),
    osVersion: text(document["os.version"]),
    osFeatures: texts(document["os.features"]),
    author: text(document.author),
    config: {
      User: text(config.User),
      ExposedPorts: Object.keys(object(config.ExposedPorts)),
      Env: texts(config.Env),
      Entrypoint: texts(config.Entrypoint),
      Cmd: texts(config.Cmd),
      Volumes: Object.keys(object(config.Volumes)),
      WorkingDir: text(config.WorkingDir),
      Labels: Object.fromEntries(
        Object.entries(object(config.Labels)).map(([name, value]) => [name, text(value)]),
      ),
      StopSignal: text(config.StopSignal),
      ArgsEscaped: config.ArgsEscaped === true,
      Healthcheck: config.Healthcheck ? (config.Healthcheck as Healthcheck) : undefined,
      OnBuild: texts(config.OnBuild),
      Shell: texts(config.Shell),
    },
    history: history.map((entry) => ({
      created: text(entry.created) || undefined,
      createdBy: text(entry.created_by),
      author: text(entry.author),
      comment: text(entry.comment),
      emptyLayer: entry.empty_layer === true,
      step: undefined,
    })),
  };
}
