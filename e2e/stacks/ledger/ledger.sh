#!/bin/sh
# `?7` commits the row 7; without a number, all rows are listed. The first line has the versions of the image and of its config.
case $QUERY_STRING in
  '' | *[!0-9]*) sql="select id from rows" ;;
  *) sql="insert into rows values ($QUERY_STRING)" ;;
esac
if result=$(PGCONNECT_TIMEOUT=2 psql -h db -U app -XAtc "$sql" postgres 2>&1); then status=200; else status=503; fi
printf 'Status: %s\r\n\r\n%s %s\n%s\n' $status "$(cat /built)" "$(cat /version)" "$result"
