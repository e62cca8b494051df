// Recognizes common databases by their images, commands, directories and ports.
import { posix } from "node:path";
import { withoutTag } from "../docker/image-reference.ts";

const DIRECTORY =
  /^\/(var\/lib|bitnami)\/(postgresql|mysql|mariadb|mongodb|redis|clickhouse|cassandra|influxdb2?)(\/|$)/;
/** Those of Redis and MongoDB. Other programs use these too. */
const GENERIC_DIRECTORIES = ["/data", "/data/db"];

/** By the format of their files: the images whose default program is the server, and the server's names. */
const SERVERS: Record<string, { images: string[]; programs: string[] }> = {
  postgres: {
    images: ["postgres", "postgresql", "postgis", "pgvector", "timescaledb"],
    programs: ["postgres"],
  },
  mysql: { images: ["mysql", "mariadb"], programs: ["mysqld", "mysqld_safe", "mariadbd"] },
  mongodb: { images: ["mongo", "mongodb"], programs: ["mongod"] },
  redis: {
    images: ["redis", "valkey", "keydb"],
    programs: ["redis-server", "valkey-server", "keydb-server"],
  },
};
const IMAGE = new RegExp(
  `(^|/)(${Object.values(SERVERS)
    .flatMap(({ images }) => images)
    .join("|")})(-[\\w-]+)?$`,
);
/** What a program's name follows in a command line. Elsewhere, `postgres` is a user or a database. */
const BEFORE_PROGRAM = /[;&|\n]|sh -\w*c |\bexec |entrypoint\.sh /;
/** If the last command has one of these, its server does one task and exits. */
const ONE_OFF_OPTION = /--(initialize|repair|single)\b[^;&|\n]*$/;
const DIRECTORY_OPTION = /(?:^|\s)(?:--dir|--datadir|--dbpath|-D)[ =](\S+)/;

/** The default ports of SQL Server, MySQL, PostgreSQL, CouchDB, Redis, Cassandra, Elasticsearch, Memcached and MongoDB. */
export const DATABASE_PORTS: readonly number[] = [1433, 3306, 5432, 5984, 6379, 9042, 9200, 11211, 27017];

/** A guess from the image's name, which also matches tools such as `postgres-exporter`. */
export const isDatabaseImage = (image: string): boolean => IMAGE.test(withoutTag(image));

interface Program {
  image: string;
  command: string[];
  args: string[];
}

/** Whether the image's own program runs. The entrypoints of database images pass options on to their server. */
const runsDefaultProgram = ({ command, args }: Program): boolean =>
  command.length === 0 && (args[0]?.startsWith("-") ?? true);

const commandLine = ({ command, args }: Program): string => [...command, ...args].join(" ");

/** Guesses which kind of database server a container runs. Undefined for a tool, also in a database's image. */
export function databaseServerOf(program: Program): string | undefined {
  const line = commandLine(program);
  if (ONE_OFF_OPTION.test(line)) return undefined;
  const image = runsDefaultProgram(program) ? posix.basename(withoutTag(program.image)) : "";
  const started = line.split(BEFORE_PROGRAM).map((part) => posix.basename(part.trim().split(/\s/)[0] ?? ""));
  return Object.entries(SERVERS).find(
    ([, { images, programs }]) => images.includes(image) || started.some((name) => programs.includes(name)),
  )?.[0];
}

/** Equal for two containers that run the same kind of database server, or else the same program in any version of one image. */
export function programKey(program: Program): string {
  const line = runsDefaultProgram(program) ? [] : [program.command, program.args];
  return databaseServerOf(program) ?? JSON.stringify([withoutTag(program.image), line]);
}

/** Guesses whether a container has a database's files in its mount at `target`. */
export function isDatabaseDirectory(program: Program & { env: string[] }, target: string): boolean {
  const path = posix.resolve("/", target);
  const isServer = databaseServerOf(program) !== undefined;
  const named = [
    program.env.find((each) => each.startsWith("PGDATA="))?.slice("PGDATA=".length),
    isServer ? DIRECTORY_OPTION.exec(commandLine(program))?.[1] : undefined,
  ];
  return (
    DIRECTORY.test(path) ||
    ((isServer || isDatabaseImage(program.image)) && GENERIC_DIRECTORIES.includes(path)) ||
    named.some((directory) => `${directory}/`.startsWith(`${path}/`))
  );
}
