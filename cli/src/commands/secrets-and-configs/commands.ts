import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import { type Context, forEachName } from "../../context.ts";
import { keyValues } from "../../options/key-values.ts";
import { collect } from "../../options/values.ts";
import { defineInspect } from "../../output/inspect.ts";
import { readValue, type SecretOrConfigKind } from "./secret-or-config.ts";

interface CreateOptions {
  label?: string[];
  templateDriver?: string;
  driver?: string;
}

const EXAMPLE_NAME: Record<SecretOrConfigKind, string> = { secret: "db-password", config: "nginx.conf" };

export const create = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  if (kind === "secret")
    command.option("-d, --driver <plugin>", "secret driver plugin to use instead of a file");
  command
    .argument(`<new-${kind}>`, "name")
    .argument(kind === "secret" ? "[file]" : "<file>", "file with the value; - reads stdin")
    .option("-l, --label <key=value>", "label", collect)
    .option(
      "--template-driver <driver>",
      "golang: evaluate the value as a template, such as {{.Service.Name}}",
    )
    .action(
      bind(async ({ client, print }: Context, name: string, file: string | undefined, o: CreateOptions) => {
        if ((file === undefined) === (o.driver === undefined))
          throw invalid("a secret needs either a file with its value (- for standard input) or --driver");
        const { ID } = await client.call(`POST /${kind}s/create`, {
          body: {
            Name: name,
            Labels: keyValues(o.label),
            ...(file === undefined ? { Driver: { Name: o.driver } } : { Data: await readValue(file) }),
            ...(o.templateDriver && { Templating: { Name: o.templateDriver } }),
          },
        });
        print(ID);
      }),
    );
  examples(
    command,
    ...(kind === "secret"
      ? [
          "creel secret create db-password password.txt",
          "head -c 24 /dev/urandom | base64 | creel secret create db-password -",
        ]
      : ["creel config create nginx.conf ./nginx.conf"]),
    `creel ${kind} create --template-driver golang app.conf app.conf.tmpl`,
  );
};

export const update = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  command
    .argument(`<${kind}>`)
    .option("--label-add <key=value>", "add or change a label", collect)
    .option("--label-rm <key>", "remove a label", collect)
    .action(
      bind(
        async ({ client, print }: Context, name: string, o: { labelAdd?: string[]; labelRm?: string[] }) => {
          const { ID, Version, Spec } = await client.call(`GET /${kind}s/:id`, { params: { id: name } });
          const labels = { ...Spec.Labels, ...keyValues(o.labelAdd) };
          for (const key of o.labelRm ?? []) delete labels[key];
          await client.call(`POST /${kind}s/:id/update`, {
            params: { id: ID },
            query: { version: Version.Index },
            body: { ...Spec, Labels: labels },
          });
          print(name);
        },
      ),
    );
  examples(command, `creel ${kind} update --label-add team=shop ${EXAMPLE_NAME[kind]}`);
};

export const inspect = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  defineInspect(command, bind, `<${kind}...>`, ({ client }, id) =>
    client.call(`GET /${kind}s/:id`, { params: { id } }),
  );
  examples(
    command,
    `creel ${kind} inspect ${EXAMPLE_NAME[kind]}`,
    `creel ${kind} inspect -f '{{json .Spec.Labels}}' ${EXAMPLE_NAME[kind]}`,
  );
};

export const rm = (kind: SecretOrConfigKind) => (command: Command, bind: Bind) => {
  command.argument(`<${kind}...>`).action(
    bind((context: Context, names: string[]) =>
      forEachName(context, names, async (name) => {
        await context.client.call(`DELETE /${kind}s/:id`, { params: { id: name } });
        return name;
      }),
    ),
  );
  examples(command, `creel ${kind} rm ${EXAMPLE_NAME[kind]}`);
};
