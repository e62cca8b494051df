insert into migrations values (1);
