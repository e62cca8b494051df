import { buildImage } from "../../../tools/src/image.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, script, text } from "./debian.ts";

// As in the official image, the variables apply only to an empty volume, and the port opens after the
// initialization.
const ENTRYPOINT = `
case $1 in -*) set -- mariadbd "$@" ;; esac
[ "$1" = mariadbd ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  chown -R mysql:mysql /var/lib/mysql
  exec gosu mysql "$0" "$@"
fi
if [ ! -d /var/lib/mysql/mysql ]; then
  mariadb-install-db --skip-test-db --skip-name-resolve --auth-root-socket-user=mysql
  mariadbd --bootstrap <<SQL
FLUSH PRIVILEGES;
CREATE DATABASE $MARIADB_DATABASE;
GRANT ALL ON $MARIADB_DATABASE.* TO '$MARIADB_USER'@'%' IDENTIFIED BY '$MARIADB_PASSWORD';
CREATE USER healthcheck@'127.0.0.1';
SQL
fi
exec "$@"`;

/** A stand-in for `mariadb:10.11`. */
export function mariadbImage(): Promise<Buffer> {
  const user = { name: "mysql", id: 999, home: "/var/lib/mysql" };
  const files = debianFiles(
    "bookworm",
    ["mariadb-server", "mariadb-server-core", "mariadb-client-core"],
    [user],
  );
  return buildImage({
    tag: "mariadb:10.11",
    files: distinct([
      ...files.filter(
        ({ path }) => !/^usr\/bin\/(aria_|myisam|innochecksum|mariadb-(binlog|check))/.test(path),
      ),
      text("etc/mysql/my.cnf", "[mariadbd]\ndatadir=/var/lib/mysql\nskip-name-resolve\n"),
      script("usr/local/bin/docker-entrypoint.sh", ENTRYPOINT),
      script("usr/local/bin/healthcheck.sh", "exec mariadb -h127.0.0.1 -uhealthcheck -e 'SELECT 1'"),
      { path: "var/lib/mysql/", owner: user.id },
      { path: "run/mysqld/", owner: user.id },
    ]),
    entrypoint: ["docker-entrypoint.sh"],
    cmd: ["mariadbd"],
    volumes: ["/var/lib/mysql"],
    exposedPorts: ["3306/tcp"],
  });
}
