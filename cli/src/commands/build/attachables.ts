import { readFileSync, statSync } from "node:fs";
import { invalid } from "@creel/shared/errors";
import { fileErrorText } from "../../error.ts";

/** As in BuildKit. */
const MAX_SECRET_BYTES = 500 << 10;

/** The secrets and SSH agents that `RUN --mount` can request from the client, by ID. */
export interface Attachables {
  secrets: Map<string, Buffer>;
  /** The socket path of each SSH agent. */
  agents: Map<string, string>;
}

/** Reads the secret of `id=ID[,src=FILE|,env=NAME]`. With neither, the id names a variable, or else a file. */
export function readSecret(option: string): [id: string, data: Buffer] {
  const fields = Object.fromEntries(option.split(",").map((field) => field.split(/=(.*)/s, 2)));
  const { id, type, source, src = source, env, ...unknown }: Record<string, string | undefined> = fields;
  if (!id || Object.keys(unknown).length > 0 || ![undefined, "file", "env"].includes(type))
    throw invalid(`invalid secret "${option}": use id=ID,src=FILE or id=ID,env=NAME`);
  const isVariable = env !== undefined || type === "env" || (!type && !src && id in process.env);
  const name = env ?? src ?? id;
  const data = isVariable ? readVariableSecret(id, name) : file(id, name);
  if (data.length > MAX_SECRET_BYTES) throw invalid(`the secret ${id} is larger than 500 KiB`);
  return [id, data];
}

function readVariableSecret(id: string, name: string): Buffer {
  const value = process.env[name];
  if (value === undefined) throw invalid(`the secret ${id} needs the variable ${name}, which is not set`);
  return Buffer.from(value);
}

function file(id: string, path: string): Buffer {
  try {
    return readFileSync(path);
  } catch (error) {
    throw invalid(`cannot read the secret ${id} from ${path}: ${fileErrorText(error)}`);
  }
}

/** Parses `--ssh ID[=SOCKET]`. The socket defaults to `SSH_AUTH_SOCK`. */
export function findAgent(option: string): [id: string, socket: string] {
  const [id = "", given] = option.split(/=(.*)/s);
  const socket = given || process.env.SSH_AUTH_SOCK;
  if (!socket) throw invalid(`ssh ${id} needs an agent, but SSH_AUTH_SOCK is not set: start ssh-agent`);
  if (statSync(socket, { throwIfNoEntry: false })?.isFile())
    throw invalid(
      `ssh ${id} requires an agent socket, not the key ${socket}: load the key with ssh-add and omit the path`,
    );
  return [id, socket];
}
