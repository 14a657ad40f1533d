-- The archive's database and roles. rabbitmq/passwords.py writes a copy with the passwords filled
-- in; run that once with psql, as a superuser. The archiver creates the tables.
CREATE ROLE archive_writer LOGIN PASSWORD :'archive_writer';
CREATE ROLE archive_reader LOGIN PASSWORD :'archive_reader' CONNECTION LIMIT 50;
CREATE DATABASE seatwarden OWNER archive_writer ENCODING 'UTF8' TEMPLATE template0;
REVOKE ALL ON DATABASE seatwarden FROM PUBLIC;
GRANT CONNECT ON DATABASE seatwarden TO archive_reader;

\connect seatwarden
ALTER DEFAULT PRIVILEGES FOR ROLE archive_writer GRANT SELECT ON TABLES TO archive_reader;
