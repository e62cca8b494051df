// Recognizes common databases by their images and ports.
import { withoutTag } from "../docker/image-reference.ts";

const IMAGE =
  /(^|\/)(postgres|postgresql|postgis|pgvector|timescaledb|mysql|mariadb|mongo|mongodb|redis|valkey|keydb)(-[\w-]+)?$/;

/** The default ports of SQL Server, MySQL, PostgreSQL, CouchDB, Redis, Cassandra, Elasticsearch, Memcached and MongoDB. */
export const DATABASE_PORTS: readonly number[] = [1433, 3306, 5432, 5984, 6379, 9042, 9200, 11211, 27017];

/** A guess from the image's name, which also matches tools such as `postgres-exporter`. */
export const isDatabaseImage = (image: string): boolean => IMAGE.test(withoutTag(image));
