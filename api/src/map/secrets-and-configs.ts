import { invalid } from "@creel/shared";
import type { DataBody, SecretOrConfig } from "@creel/shared/api/secrets";
import type { ServiceContainer } from "@creel/shared/api/service-spec";
import type * as Api from "@creel/shared/api/services";
import type {
  ConfigReference,
  FileTarget,
  Revision,
  Secret,
  SecretReference,
  SecretSpec,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { fromMillis } from "../http/time.ts";

type SecretBody = NonNullable<ServiceContainer["Secrets"]>[number];
type ConfigBody = NonNullable<ServiceContainer["Configs"]>[number];

/** Avoids a repeated group, which would overflow the stack on inputs of a few megabytes. */
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** Splits the body of a secret or config into its spec and its data. */
export function fromSecretOrConfigBody(body: DataBody): { spec: SecretSpec; data: Buffer } {
  const templating = body.Templating;
  return {
    spec: {
      name: body.Name ?? "",
      labels: body.Labels ?? {},
      templating: templating?.Name ? { name: templating.Name, options: templating.Options ?? {} } : undefined,
      ...(body.Driver?.Name && { driver: { name: body.Driver.Name, options: body.Driver.Options ?? {} } }),
    },
    data: fromBase64(body.Data ?? ""),
  };
}

/** Decodes base64. The error does not repeat the text, which may be a secret. */
export function fromBase64(text: string): Buffer {
  if (text.length % 4 !== 0 || !BASE64.test(text)) {
    throw invalid("invalid request: Data is not base64");
  }
  return Buffer.from(text, "base64");
}

/** A secret or config in Docker's format; `withData` for configs. */
export function toSecretOrConfig(object: Secret, withData: boolean): SecretOrConfig {
  const { spec } = object;
  return {
    ID: object.id,
    Version: { Index: object.meta?.version ?? 0 },
    CreatedAt: fromMillis(object.meta?.createdAt ?? 0),
    UpdatedAt: fromMillis(object.meta?.updatedAt ?? 0),
    Spec: {
      Name: spec?.name ?? "",
      Labels: spec?.labels ?? {},
      Data: withData ? currentRevision(object)?.data.toString("base64") : undefined,
      Driver: spec?.driver && { Name: spec.driver.name, Options: spec.driver.options },
      Templating: spec?.templating && { Name: spec.templating.name, Options: spec.templating.options },
    },
  };
}

function currentRevision({ revisions, revision }: Secret): Revision | undefined {
  return revisions.find(({ number }) => number === revision);
}

export function fromSecretReference({ SecretID, SecretName, File }: SecretBody): SecretReference {
  return { id: SecretID ?? "", name: SecretName ?? "", revision: 0, file: fromFile(File) };
}

export function fromConfigReference({ ConfigID, ConfigName, File, Runtime }: ConfigBody): ConfigReference {
  if (File && Runtime) {
    throw invalid(`config ${ConfigName ?? ""} has both a file and a runtime target: set only one of them`);
  }
  return { id: ConfigID ?? "", name: ConfigName ?? "", revision: 0, file: fromFile(File) };
}

export function toSecretReference({ id, name, file }: SecretReference): Api.SecretReference {
  return { File: file && toFile(file), SecretID: id, SecretName: name };
}

export function toConfigReference({ id, name, file }: ConfigReference): Api.ConfigReference {
  return {
    File: file && toFile(file),
    Runtime: file ? undefined : {},
    ConfigID: id,
    ConfigName: name,
  };
}

function fromFile(file: SecretBody["File"]): FileTarget | undefined {
  if (!file) return undefined;
  return { name: file.Name ?? "", uid: file.UID ?? "", gid: file.GID ?? "", mode: file.Mode ?? 0 };
}

function toFile({ name, uid, gid, mode }: FileTarget): Api.SecretReference["File"] {
  return { Name: name, UID: uid, GID: gid, Mode: mode };
}
