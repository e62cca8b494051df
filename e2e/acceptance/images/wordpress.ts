import { dirname, join, resolve } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import { distinct } from "../../src/database/programs.ts";
import { debianFiles, packageFiles, script, text } from "./debian.ts";

const WORDPRESS = ["wordpress", "wordpress-theme-twentytwentythree", "php-getid3", "libjs-underscore"];
const PHP = ["php8.2-fpm", "php8.2-common", "php8.2-opcache", "php8.2-mysql", "php8.2-xml", "tzdata"];
const EXTENSIONS = "mysqlnd mysqli ctype fileinfo iconv tokenizer xml dom simplexml".split(" ");
const USER = { name: "www-data", id: 33, home: "/var/www" };

const ENTRYPOINT = `
if [ "$1" = php-fpm ]; then
  [ -e index.php ] || cp -a /usr/src/wordpress/. .
  [ -s wp-config.php ] || sed "s/RANDOM/$(head -c 32 /dev/urandom | sha1sum | cut -c-40)/" wp-config-docker.php > wp-config.php
fi
exec "$@"`;

// The last loop is not in the official image. It keeps WordPress and its pages from contacting other hosts, such as for updates.
const WP_CONFIG = `<?php
foreach (['HOST', 'NAME', 'USER', 'PASSWORD'] as $name) define("DB_$name", getenv("WORDPRESS_DB_$name"));
foreach (['AUTH', 'SECURE_AUTH', 'LOGGED_IN', 'NONCE'] as $use)
  foreach (["{$use}_KEY", "{$use}_SALT"] as $name)
    define($name, ($file = getenv("WORDPRESS_{$name}_FILE")) ? rtrim(file_get_contents($file)) : "$name RANDOM");
define('DB_CHARSET', 'utf8mb4');
$table_prefix = getenv('WORDPRESS_TABLE_PREFIX') ?: 'wp_';
if (str_contains($_SERVER['HTTP_X_FORWARDED_PROTO'] ?? '', 'https')) $_SERVER['HTTPS'] = 'on';
eval(getenv('WORDPRESS_CONFIG_EXTRA') ?: '');
foreach ([
  'pre_http_request' => fn () => new WP_Error('offline', 'This image makes no requests.'),
  'pre_option_show_avatars' => fn () => 0,
  'wp_resource_hints' => fn () => [],
] as $hook => $function) $GLOBALS['wp_filter'][$hook][10][] = ['function' => $function, 'accepted_args' => 0];
require_once ABSPATH . 'wp-settings.php';
`;

const FPM_CONFIG = `[global]
daemonize = no
error_log = /proc/self/fd/2
[www]
listen = 9000
user = www-data
group = www-data
clear_env = no
catch_workers_output = yes
access.log = /proc/self/fd/2
pm = dynamic
pm.max_children = 5
pm.min_spare_servers = 1
pm.max_spare_servers = 3
`;

const PHP_INI = `zend_extension = opcache
${EXTENSIONS.map((name) => `extension = ${name}`).join("\n")}
display_errors = Off
log_errors = On
error_log = /dev/stderr
error_reporting = E_ALL & ~E_DEPRECATED & ~E_NOTICE
`;

/** Copies a file or folder, and follows the links with which Debian replaces WordPress's bundled libraries. */
function copy(files: ImageFile[], from: string, to: string): ImageFile[] {
  return files
    .filter(({ path }) => path === from || path.startsWith(`${from}/`))
    .flatMap((file) => {
      const path = join(to, file.path.slice(from.length));
      if (file.link !== undefined)
        return copy(files, resolve("/", dirname(file.path), file.link).slice(1), path);
      return [{ ...file, path, owner: USER.id }];
    });
}

/** A stand-in for `wordpress:fpm`. */
export function wordpressImage(): Promise<Buffer> {
  const files = packageFiles("bookworm", WORDPRESS);
  const folders = [
    "usr/src/wordpress/",
    "usr/src/wordpress/wp-content/",
    "var/www/html/",
    "var/www/html/wp-content/",
  ];
  return buildImage({
    tag: "wordpress:fpm",
    files: distinct([
      ...debianFiles("bookworm", PHP, [USER]),
      ...folders.map((path) => ({ path, owner: USER.id })),
      ...copy(files, "usr/share/wordpress", "usr/src/wordpress").filter(
        ({ path }) => !path.endsWith("/wp-config.php"),
      ),
      text("usr/src/wordpress/wp-config-docker.php", WP_CONFIG),
      text("etc/php/8.2/fpm/php-fpm.conf", FPM_CONFIG),
      text("etc/php/8.2/fpm/php.ini", PHP_INI),
      { path: "usr/local/sbin/php-fpm", link: "/usr/sbin/php-fpm8.2" },
      script("usr/local/bin/docker-entrypoint.sh", ENTRYPOINT),
    ]),
    entrypoint: ["docker-entrypoint.sh"],
    cmd: ["php-fpm"],
    workingDir: "/var/www/html",
    volumes: ["/var/www/html"],
    exposedPorts: ["9000/tcp"],
    stopSignal: "SIGQUIT",
  });
}
