create table notes (id serial); create table migrations (version int);
