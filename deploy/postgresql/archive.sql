-- The archive's database and roles. rabbitmq/passwords.py writes a copy of this file with the
-- passwords filled in. Run that copy once with psql, as a role with CREATEROLE and CREATEDB. Then
-- run `seatwarden archive migrate` as archive_owner. That command creates the tables. It also lets
-- archive_writer add records, and update the archiver's position in the audit stream and the head
-- of the hash chain.
CREATE ROLE archive_owner LOGIN PASSWORD :'archive_owner';
CREATE ROLE archive_writer LOGIN PASSWORD :'archive_writer';
CREATE ROLE archive_reader LOGIN PASSWORD :'archive_reader' CONNECTION LIMIT 50;
-- An administrator who is not a superuser, as on a managed server, needs this role to create, back
-- up and restore the database.
GRANT archive_owner TO CURRENT_USER;
CREATE DATABASE seatwarden OWNER archive_owner ENCODING 'UTF8' TEMPLATE template0;
REVOKE ALL ON DATABASE seatwarden FROM PUBLIC;
GRANT CONNECT ON DATABASE seatwarden TO archive_writer, archive_reader;

\connect seatwarden
REVOKE CREATE ON SCHEMA public FROM PUBLIC;
ALTER DEFAULT PRIVILEGES FOR ROLE archive_owner GRANT SELECT ON TABLES TO archive_writer, archive_reader;
