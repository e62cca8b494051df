// The scripts that run in PostgreSQL's image, for any /bin/sh.
import { PATHS } from "./database.ts";
import { PASSWORD_FILE } from "./programs.ts";

/** The application name of pg_receivewal, as listed in synchronous_standby_names. */
export const RECEIVER = "creel_receiver";

/** Creel's own statements stay out of the server's log, and have none of the user's timeouts. */
const CLIENT = `export PGDATABASE=postgres PGCONNECT_TIMEOUT=20 PGAPPNAME=creel LC_ALL=C
export PGOPTIONS='-c log_statement=none -c log_min_duration_statement=-1 -c statement_timeout=0'`;

/** Preamble for the database's own container: reads the credentials as the official image does. */
const LOGIN = `cd "\${PGDATA:?is not set, as it is in the official image}"
PGUSER=\${POSTGRES_USER:-postgres} PGPASSWORD=\${POSTGRES_PASSWORD:-}
[ -z "\${POSTGRES_USER_FILE:-}" ] || PGUSER=$(cat "$POSTGRES_USER_FILE")
[ -z "\${POSTGRES_PASSWORD_FILE:-}" ] || PGPASSWORD=$(cat "$POSTGRES_PASSWORD_FILE")
[ -f postmaster.pid ] || { echo "no server runs in $PGDATA" >&2; exit 1; }
PGPORT=$(sed -n 4p postmaster.pid)
export PGUSER PGPASSWORD PGPORT PGHOST=127.0.0.1
${CLIENT}`;

/** Preamble for a helper container: reads the password from a file. */
const PASSWORD = `PGPASSWORD=$(cat ${PASSWORD_FILE}); export PGPASSWORD\n${CLIENT}`;

/** Prints the data directory, the port and the user on one line each, and then the password. */
export const FIND = `${LOGIN}
pwd -P
printf '%s\\n%s\\n%s' "$PGPORT" "$PGUSER" "$PGPASSWORD"`;

/**
 * Runs psql with the given arguments, using the first login that works. A replication connection does not count against
 * max_connections, which waiting commits may have used up. The official image trusts its UNIX socket regardless of the
 * password. With wal_level=minimal, only an ordinary login works.
 */
export const SQL = `${LOGIN}
for way in replication=database "replication=database host='$(sed -n 5p postmaster.pid)'" replication=false; do
  if PGCONNECT_TIMEOUT=10 psql -Xqw -d "$way" </dev/null 2>/dev/null; then break; fi
done
psql -XAtqw -d "$way" -v ON_ERROR_STOP=1 "$@"`;

const SYNC_STANDBY_PATTERN = `^synchronous_standby_names = '${RECEIVER}'`;

/** Prints the owner of the database's files. */
export const OWNER = `stat -c %u:%g "$PGDATA/postmaster.pid"`;

/** Disables synchronous commits without logging in. Must run as the owner of the database's files. */
export const RELEASE_COMMITS = `cd "$PGDATA"
if grep -qs "${SYNC_STANDBY_PATTERN}" postgresql.auto.conf; then
  sed "/${SYNC_STANDBY_PATTERN}/d" postgresql.auto.conf > postgresql.auto.conf.creel
  chmod "$(stat -c %a postgresql.auto.conf)" postgresql.auto.conf.creel
  sync postgresql.auto.conf.creel
  mv postgresql.auto.conf.creel postgresql.auto.conf
fi
kill -HUP "$(sed -n 1p postmaster.pid)"`;

/**
 * Writes a base backup to $1. Prints whether the slot $2 exists, and the manifest's WAL range. Disables synchronous commits in
 * the copy, which will have no receiver after a restore.
 */
export const BACK_UP = `${PASSWORD}
pg_basebackup -w -D "$1" -Fp -X stream -c fast --no-sync --manifest-checksums=none
cd "$1"
[ ! -f postgresql.auto.conf ] || sed -i "/${SYNC_STANDBY_PATTERN}/d" postgresql.auto.conf
psql -XAtqw -d replication=database -c "select 'slots: ' || count(*) from pg_replication_slots where slot_name = '$2'"
tail -n 5 backup_manifest`;

/**
 * Streams WAL, and runs the mark query $1 every second. A replication connection does not count against max_connections or
 * delay a shutdown. The receiver uses no slot: the chain's slot retains the WAL until it is in the repository.
 */
export const RECEIVE = `${PASSWORD}
printf '%s \\\\watch 1\\n' "$1" | psql -XAtqw -d 'dbname=postgres replication=database' &
PGAPPNAME=${RECEIVER} pg_receivewal -w -D ${PATHS.log} --synchronous --no-loop
echo "the database has ended the stream" >&2
exit 1`;

/** Prints the major version. */
export const VERSION = `postgres -V | sed 's/^[^0-9]*\\([0-9]*\\).*/\\1/'`;

/**
 * Recovers the data directory $1, up to the time $2 if given. Prints the last line of the new timeline's history.
 *
 * The user's settings are ignored, since they may name files and libraries that only the service has; those that recovery
 * depends on come from the control file. PostgreSQL fails if no commit follows the target time. All WAL then precedes that
 * time, so recovery is repeated without a target.
 */
export const REPLAY = `export LC_ALL=C PGDATA="$1"
cd "$1"
: > /tmp/postgresql.conf
echo 'local all all reject' > /tmp/pg_hba.conf
control() { pg_controldata | sed -n "s/^$1: *//p"; }
tracks=$(control 'track_commit_timestamp setting')
wal=$(($(control 'Bytes per WAL segment') / 1048576 * 2))
prepared=$(control 'max_prepared_xacts setting')
locks=64
[ "$prepared" = 0 ] || locks=$((64 + $(control 'max_locks_per_xact setting') * ($(control 'max_connections setting') + prepared) / (1000 + prepared)))
[ "$(cat PG_VERSION)" -lt 18 ] || echo 'max_active_replication_origins = 1000' > /tmp/postgresql.conf
[ ! -f postgresql.auto.conf ] || mv postgresql.auto.conf postgresql.auto.conf.aside
recover() {
  : > recovery.signal
  rm -f postmaster.pid
  postgres -c config_file=/tmp/postgresql.conf -c data_directory="$PGDATA" -c hba_file=/tmp/pg_hba.conf \\
    -c listen_addresses= -c unix_socket_directories=/tmp -c ssl=off -c hot_standby=off -c archive_mode=off -c autovacuum=off \\
    -c shared_preload_libraries= -c synchronous_standby_names= -c shared_buffers=128MB -c huge_pages=off -c fsync=off \\
    -c logging_collector=off -c log_destination=stderr -c log_min_messages=warning -c lc_messages=C \\
    -c min_wal_size=$wal -c max_wal_size=$((wal + 1024)) -c max_replication_slots=1000 -c max_locks_per_transaction=$locks \\
    -c max_prepared_transactions=$((prepared + 1000)) -c track_commit_timestamp="\${tracks:-off}" \\
    -c restore_command='cp ${PATHS.log}/%f %p 2>/dev/null' -c recovery_end_command= -c archive_cleanup_command= \\
    -c recovery_target_timeline=current -c recovery_target_action=promote -c recovery_target_inclusive=on \\
    -c recovery_target_time="$1" 2>/tmp/log &
  server=$!
  while kill -0 $server 2>/dev/null; do
    case $(sed -n 8p postmaster.pid 2>/dev/null) in ready*) kill -INT $server; wait $server; return ;; esac
    sleep 0.1
  done
  return 1
}
recover "$2" || { grep -q 'recovery ended before configured recovery target' /tmp/log && recover ''; } || {
  grep -E 'FATAL|PANIC' /tmp/log >&2 || tail -n 3 /tmp/log >&2
  exit 1
}
[ ! -f postgresql.auto.conf.aside ] || mv postgresql.auto.conf.aside postgresql.auto.conf
rm -f backup_manifest backup_label.old
for history in pg_wal/*.history; do :; done
grep . "$history" | tail -n 1`;
