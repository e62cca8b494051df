// Recognizes common databases by their images and ports.
import { posix } from "node:path";
import { withoutTag } from "../docker/image-reference.ts";

const IMAGE =
  /(^|\/)(postgres|postgresql|postgis|pgvector|timescaledb|mysql|mariadb|mongo|mongodb|redis|valkey|keydb)(-[\w-]+)?$/;

const DIRECTORY =
  /^\/(var\/lib|bitnami)\/(postgresql|mysql|mariadb|mongodb|redis|clickhouse|cassandra|influxdb2?)(\/|$)/;
/** Those of Redis and MongoDB. Other programs use these too. */
const GENERIC_DIRECTORIES = ["/data", "/data/db"];

/** The default ports of SQL Server, MySQL, PostgreSQL, CouchDB, Redis, Cassandra, Elasticsearch, Memcached and MongoDB. */
export const DATABASE_PORTS: readonly number[] = [1433, 3306, 5432, 5984, 6379, 9042, 9200, 11211, 27017];

/** A guess from the image's name, which also matches tools such as `postgres-exporter`. */
export const isDatabaseImage = (image: string): boolean => IMAGE.test(withoutTag(image));

/** Guesses whether a container has a database's files in its mount at `target`. */
export function isDatabaseDirectory(
  { image, env }: { image: string; env: string[] },
  target: string,
): boolean {
  const path = posix.resolve("/", target);
  return (
    DIRECTORY.test(path) ||
    (isDatabaseImage(image) && GENERIC_DIRECTORIES.includes(path)) ||
    env.some((each) => `${each}/`.startsWith(`PGDATA=${path}/`))
  );
}
