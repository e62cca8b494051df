#!/bin/sh
# Adds a note. Answers with the version of this code, the migrations that have run, and the number of notes.
sql="insert into notes default values; select string_agg(version::text, ',') || ' ' || (select count(*) from notes) from migrations"
if result=$(PGPASSWORD=$(cat /run/secrets/password) psql -h db -U app -XAtqc "$sql" postgres 2>&1); then status=200; else status=503; fi
printf 'Status: %s\r\n\r\nv%s %s\n' $status "$(cat /version)" "$result"
