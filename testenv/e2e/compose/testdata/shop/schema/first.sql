create table keys
